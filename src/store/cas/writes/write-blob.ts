// The write of one blob, in any thread and for every protocol: receive, verify, commit. The store stack has admitted the
// write before, and grants its lease afterwards. Nothing is visible, and nothing is evicted, until the commit.

import { Interruptible, throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobSource, Durability, WriteOptions, WriteResult } from '../../../base/blob-store.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { checkExpected, type ExpectedBlob } from '../../../base/expected-blob.js';
import type { KeyRecord } from '../../../base/key-record-store.js';
import { limits } from '../../../base/limits.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import { needsEarlyOutboard, UploadOutboard } from '../outboards/upload-outboard.js';
import { FrameSpool } from './frame-spool.js';
import { dropSpooled, Spool, type Spooled } from './spool.js';

export interface CommitOptions extends Pick<WriteOptions, 'collectable' | 'isFrames'> {
  /** Goes into the same group commit as the blob's record, and after it. */
  readonly keyRecord?: KeyRecord | undefined;
}

/** Where a write ends: `BlobCommits` in the main thread, a call to that thread in a worker, or a bucket. */
export interface Committer {
  readonly durability: Durability;
  /** Whether `commit` takes compressed files. */
  readonly compresses?: boolean | undefined;
  /** Whether `commit` takes a key record with a file. */
  readonly takesKeyRecords?: boolean | undefined;
  /** Takes ownership of a verified blob, and resolves when it is durable and visible. */
  commit(spooled: Spooled, options: CommitOptions): Promise<WriteResult>;
  /** Calls back when the blob is stored, also if it already is, and maybe again. Returns an unsubscriber. */
  whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void;
  /** The result for a write whose blob another writer has stored. */
  existed(digest: Digest): WriteResult;
}

/** Interrupts a write that is still receiving bytes, because another writer has stored the blob. */
class StoredByAnother {
  constructor(readonly digest: Digest) {}
}

export async function writeBlob(
  committer: Committer,
  temporary: TemporaryFiles,
  source: BlobSource,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, signal, isFrames } = options;
  throwIfCanceled(signal);
  if (source instanceof Uint8Array && source.length <= limits.packedBlobBytesMax) {
    return verifyAndCommit(
      committer,
      temporary,
      { kind: 'packed', digest: digestBlob(source), bytes: source },
      options,
    );
  }
  const declared = expect ?? options;
  const size = declared.size ?? (source instanceof Uint8Array ? source.length : 0);
  const outboard = !isFrames && needsEarlyOutboard(size) ? await UploadOutboard.begin(temporary, size) : undefined;
  // The spool hashes, compresses and checksums each block, in memory for a small blob and into a file for a larger one.
  const spool = isFrames
    ? new FrameSpool(temporary, size)
    : new Spool(temporary, { size: declared.size, compresses: committer.compresses }, committer.durability, outboard);
  try {
    throwIfCanceled(signal);
    if (source instanceof Uint8Array) await spool.take(source);
    else await receive(committer, source, spool, expect, signal);
    const written = await verifyAndCommit(committer, temporary, await spool.finish(), options);
    if (outboard) await outboard.publish(written.digest);
    return written;
  } catch (error) {
    if (!(error instanceof StoredByAnother)) throw error;
    checkExpected(expect, error.digest);
    return committer.existed(error.digest);
  } finally {
    await spool.close();
    if (outboard) await outboard.discard();
  }
}

/**
 * Spools the whole source, unless the write is canceled or another writer stores the expected blob first. The write then
 * completes even if its own sender has stalled.
 */
async function receive(
  committer: Committer,
  source: AsyncIterable<Uint8Array>,
  spool: Pick<Spool, 'take'>,
  expect: ExpectedBlob | undefined,
  signal: AbortSignal | undefined,
): Promise<void> {
  const pieces = new Interruptible(source);
  const stopWaiting =
    expect && committer.whenStored(expect.hash, (stored) => pieces.interrupt(new StoredByAnother(stored)));
  const cancel = () => pieces.interrupt(new CairnError('canceled', 'the write was canceled'));
  signal?.addEventListener('abort', cancel, { once: true });
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) await spool.take(piece);
  } catch (error) {
    pieces.abandon();
    throw error;
  } finally {
    stopWaiting?.();
    signal?.removeEventListener('abort', cancel);
  }
}

async function verifyAndCommit(
  committer: Committer,
  temporary: TemporaryFiles,
  spooled: Spooled,
  { expect, collectable, isFrames, keyRecordOf }: WriteOptions,
): Promise<WriteResult> {
  let keyRecord: KeyRecord | undefined;
  try {
    checkExpected(expect, spooled.digest);
    if (keyRecordOf && committer.takesKeyRecords && spooled.kind === 'large')
      keyRecord = await keyRecordOf(spooled.digest);
  } catch (error) {
    await dropSpooled(temporary, spooled);
    throw error;
  }
  return committer.commit(spooled, { collectable, isFrames, keyRecord });
}
