// The options that the library's sync and checkout share. Callbacks must not throw.

import type { CairnError } from '../../base/errors.js';
import type { ReuseOptions } from '../transport/delta-calls.js';
import type { CallOptions } from '../transport/read-options.js';

export interface DirectoryOptions extends CallOptions, ReuseOptions {
  /** Patterns of entries to skip, as in a .gitignore file at the root of the directory. */
  readonly exclude?: readonly string[] | undefined;
  /** Called for each entry that fails. The call then succeeds without those entries. */
  readonly onProblem?: ((path: string, error: CairnError) => void) | undefined;
  /** Called for what does not fail the call, such as a file that changed while it was read. */
  readonly onWarning?: ((message: string) => void) | undefined;
  /** During a sync, the total grows as files are read. */
  readonly onProgress?: ((doneBytes: number, totalBytes: number) => void) | undefined;
}

/** Sums increments for `onProgress`. */
export function progressOf({ onProgress }: DirectoryOptions) {
  let doneBytes = 0;
  let totalBytes = 0;
  return {
    expect(bytes: number): void {
      totalBytes += bytes;
    },
    advance(bytes: number): void {
      doneBytes += bytes;
      // A sync does not announce tree nodes and retries.
      onProgress?.(Math.min(doneBytes, totalBytes), totalBytes);
    },
  };
}
