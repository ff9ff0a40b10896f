// Retires the file of a large blob that was deleted or replaced: hides it from new readers, and removes it.

import type { Listeners } from '../../../base/async/listeners.js';
import type { BlobHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import type { Durability } from '../../../base/store/blob-store.js';
import type { Log } from '../../../lib/log/log.js';
import type { SharedChange } from '../main-thread-store.js';
import type { BlobRow } from '../rows/blob-table.js';
import { storedSizeOf } from '../rows/table-slot.js';
import type { LaggingFiles } from './lagging-files.js';
import type { LargeFileName, LargeFiles } from './large-files.js';
import { recordAt } from './open-blob.js';
import type { OpenLargeFiles } from './open-large-files.js';

export interface OldFilesDeps {
  readonly log: Log;
  readonly files: LargeFiles;
  readonly openFiles: OpenLargeFiles;
  readonly durability: Durability;
  readonly lagging: LaggingFiles;
  /** Notified of each change that worker threads must know of to read this store. */
  readonly watchers: Listeners<[SharedChange]>;
}

/** The file that a large blob's record names. Undefined if the record is damaged; recovery then removes the file. */
export async function fileOf(
  { log }: Pick<OldFilesDeps, 'log'>,
  hash: BlobHash,
  row: BlobRow,
): Promise<LargeFileName | undefined> {
  try {
    const blob = await recordAt(log, row);
    return blob?.kind === 'large' ? { hash, file: blob.file } : undefined;
  } catch (error) {
    if (errorCode(error) === 'corrupt') return undefined;
    throw error;
  }
}

/**
 * Evicts the blob's file from the open-file cache of every thread. Resolves when this thread has closed it or left that
 * to its last reader. Never rejects.
 */
export function closeForAll(
  { watchers, openFiles }: Pick<OldFilesDeps, 'watchers' | 'openFiles'>,
  hash: BlobHash,
): Promise<void> {
  watchers.emit({ kind: 'large-blob-removed', hash });
  return openFiles.forget(hash);
}

/** Removes the file. If its name is unknown, the next recovery does. */
export async function dropFile(
  { files, durability, lagging }: Pick<OldFilesDeps, 'files' | 'durability' | 'lagging'>,
  name: LargeFileName | undefined,
  row: BlobRow,
): Promise<void> {
  if (name === undefined) files.markOrphaned();
  else if (durability === 'memory') lagging.addObsolete(name, storedSizeOf(row));
  else await files.removeWhenUnused(name);
}
