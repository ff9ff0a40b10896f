// Runs one write up to its commit, in any thread. A write that has declared its digest completes as soon as another
// writer stores that blob, even if its own sender has stalled.

import { Interruptible, throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobSource, Durability, WriteOptions, WriteResult } from '../../../base/blob-store.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { checkExpected, type ExpectedBlob } from '../../../base/expected-blob.js';
import { limits } from '../../../base/limits.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import { needsEarlyOutboard, UploadOutboard } from '../outboards/upload-outboard.js';
import { FrameSpool } from './frame-spool.js';
import { Spool, type Spooled } from './spool.js';

export interface Committer {
  readonly durability: Durability;
  /** Whether `commit` takes compressed files. */
  readonly compresses?: boolean | undefined;
  /** Commits the spooled blob, and takes ownership of it. */
  commit(spooled: Spooled, options: WriteOptions): Promise<WriteResult>;
  /** Calls back when the blob is stored, also if it already is, and maybe again. Returns an unsubscriber. */
  whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void;
  /** The result for a write whose blob another writer has stored. */
  existed(digest: Digest): WriteResult;
}

/** Interrupts a write that is still receiving bytes, because another writer has stored the blob. */
class StoredByAnother {
  constructor(readonly digest: Digest) {}
}

export async function writeSource(
  committer: Committer,
  temporary: TemporaryFiles,
  source: BlobSource,
  options: WriteOptions,
): Promise<WriteResult> {
  const { expect, signal, isFrames } = options;
  const declared = expect ?? options;
  const size = declared.size ?? (source instanceof Uint8Array ? source.length : 0);
  const outboard = !isFrames && needsEarlyOutboard(size) ? await UploadOutboard.begin(temporary, size) : undefined;
  throwIfCanceled(signal);
  if (source instanceof Uint8Array && source.length <= limits.packedBlobBytesMax) {
    return committer.commit({ kind: 'packed', digest: digestBlob(source), bytes: source }, options);
  }
  const spool = isFrames
    ? new FrameSpool(temporary, size)
    : new Spool(temporary, { size: declared.size, compresses: committer.compresses }, committer.durability, outboard);
  try {
    if (source instanceof Uint8Array) await spool.take(source);
    else await receive(committer, source, spool, expect, signal);
    const written = await committer.commit(await spool.finish(), options);
    if (outboard) await outboard.publish(written.digest);
    return written;
  } catch (error) {
    await spool.discard();
    if (!(error instanceof StoredByAnother)) throw error;
    checkExpected(expect, error.digest);
    return committer.existed(error.digest);
  } finally {
    if (outboard) await outboard.discard();
  }
}

/** Spools the whole source, unless the write is canceled or another writer stores the expected blob first. */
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
