// What uploads ask of the server's disk.

import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';

/** See `SpaceGate`. */
export interface SessionDisk {
  canHold(bytes: number): Promise<boolean>;
  forgetFreeSpace(): void;
  expectGarbageBeside(blobs: readonly BlobHash[]): Promise<void>;
}

/** False for the refusal by a quota. */
export function isDiskFull(error: unknown): boolean {
  return error instanceof CairnError && error.code === 'no_space' && error.subject?.kind !== 'namespace';
}
