// The share of a local repository that one backup rereads. Shares follow each other in hash order, and their size is
// proportional to the time since the previous backup, because disks decay with time and not with the number of backups.

import { type BlobHash, type Digest, toHash } from '../base/digest.js';
import { taskLimits } from '../base/limits/task.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { mib } from '../base/units.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { allBlobs } from './snapshot.js';

/** Holds the hash of the last blob of the previous share. */
const cursorKey = textKey('backup/scrubbed');
/**
 * Each backup to a directory re-verifies about this many bytes of the repository, or more if that is needed to cover
 * all of it within `backupVerifyRoundsCountMax` backups. Within `backupVerifyMilliseconds` of the previous backup it
 * verifies proportionally less, but at least `backupVerifiedBytesMin`.
 */
const backupVerifiedBytes = 1024 * mib;
const backupVerifyRoundsCountMax = 32;
const backupVerifyMilliseconds = 20 * 3_600_000;
export const backupVerifiedBytesMin = 4 * mib;

/** A negative time means that a clock was wrong, and gets a full share. */
export function shareBytes(repositoryBytes: number, elapsedMilliseconds: number): number {
  const full = Math.max(backupVerifiedBytes, repositoryBytes / backupVerifyRoundsCountMax);
  const fraction = elapsedMilliseconds < 0 ? 1 : Math.min(1, elapsedMilliseconds / backupVerifyMilliseconds);
  return Math.max(backupVerifiedBytesMin, full * fraction);
}

/** Yields blobs until they add up to `bytes`, each at most once. Only a complete iteration advances the cursor. */
export async function* nextShare(
  store: Pick<BlobStore, 'list'>,
  kv: Pick<KvStore, 'get' | 'txn'>,
  bytes: number,
  isSkipped: (hash: BlobHash) => boolean = () => false,
): AsyncGenerator<Digest> {
  const cursor = await kv.get(cursorKey);
  let bytesLeft = bytes;
  for await (const blob of wrappingAround(store, cursor && toHash(cursor.value))) {
    if (isSkipped(blob.hash)) continue;
    yield blob;
    bytesLeft -= blob.size;
    if (bytesLeft > 0) continue;
    await kv.txn({ success: [{ kind: 'put', key: cursorKey, value: blob.hash }] });
    return;
  }
}

async function* wrappingAround(store: Pick<BlobStore, 'list'>, after: BlobHash | undefined): AsyncGenerator<Digest> {
  // Most shares end long before a page of the default size does.
  const limit = taskLimits.backupBatchCountMax;
  yield* allBlobs(store, { after, limit });
  if (after === undefined) return;
  for await (const blob of allBlobs(store, { limit })) {
    if (Buffer.compare(blob.hash, after) > 0) return;
    yield blob;
  }
}
