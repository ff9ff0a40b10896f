// What becomes of the file of a large blob that is deleted, or gets a new copy: no new reader opens it, and it is removed.

import type { Listeners } from '../../../base/async/listeners.js';
import type { Durability } from '../../../base/blob-store.js';
import type { BlobHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import type { Log } from '../../../lib/log/log.js';
import type { SharedChange } from '../main-thread-store.js';
import type { BlobRow } from '../rows/blob-table.js';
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
  /** Called with each change that other threads must know of to read this store. */
  readonly watchers: Listeners<[SharedChange]>;
}

/** The file that a large blob's record refers to; undefined if the record is damaged. A later opening sweeps the file then. */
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
 * Makes all threads forget the open file of a blob, so that new readers do not get it.
 * Resolves when this thread has closed it, or leaves that to its last reader. Never rejects.
 */
export function closeForAll(
  { watchers, openFiles }: Pick<OldFilesDeps, 'watchers' | 'openFiles'>,
  hash: BlobHash,
): Promise<void> {
  watchers.emit({ kind: 'large-blob-removed', hash });
  return openFiles.forget(hash);
}

/** Removes the file. If its name is unknown, a later opening sweeps it. */
export async function dropFile(
  { files, durability, lagging }: Pick<OldFilesDeps, 'files' | 'durability' | 'lagging'>,
  name: LargeFileName | undefined,
): Promise<void> {
  if (name === undefined) files.leaveBehind();
  else if (durability === 'memory') lagging.addCondemned(name);
  else await files.condemn(name);
}
