// The local write, in any thread and for every protocol: receive, verify, compress, commit. `writeBlob` takes a stream, and
// `writeBlobs` takes blobs that have arrived whole. The store stack has admitted the write before, and grants its lease
// afterwards. Nothing is visible, and nothing is evicted, until the commit.

import { allDone } from '../../../base/async/all-done.js';
import { Interruptible, throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { type BufferScope, withBuffers } from '../../../base/node/buffer-scope.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import { asRefusal, type BlobResult, onlyResult } from '../../../base/store/blob-result.js';
import type {
  BlobSource,
  Durability,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../../base/store/blob-store.js';
import { checkExpected, type ExpectedBlob } from '../../../base/store/expected-blob.js';
import type { KeyRecord } from '../../../base/store/key-record-store.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import { takeTurn } from '../../../lib/zstd/take-turn.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import { needsEarlyOutboard, UploadOutboard } from '../outboards/upload-outboard.js';
import { FrameSpool } from './frame-spool.js';
import { nextSlice } from './next-slice.js';
import { compressPacked, isPackable, type PackedBlob } from './packed-blob.js';
import { dropSpooled, Spool, type Spooled } from './spool.js';

export interface CommitOptions
  extends Pick<WriteOptions, 'collectable' | 'isFrames' | 'signal'>,
    Pick<WriteManyOptions, 'packs'> {
  /** For a single file. Goes into the same group commit as the blob's record, and after it. */
  readonly keyRecord?: KeyRecord | undefined;
}

/** Where a write ends: `BlobCommits` in the main thread, a call to that thread in a worker, or a bucket. */
export interface Committer {
  readonly durability: Durability;
  /** Whether `commit` takes compressed blobs. */
  readonly compresses?: boolean | undefined;
  /** Whether `commit` takes a key record with a file. */
  readonly takesKeyRecords?: boolean | undefined;
  /** Whether `commit` takes the blobs of a batch from memory, however large they are. */
  readonly packsAll?: boolean | undefined;
  /** Takes ownership of verified blobs: one file, or any number in memory. Resolves when each is durable and visible, or refused. */
  commit(blobs: readonly Spooled[], options: CommitOptions): Promise<BlobResult[]>;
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
  if (source instanceof Uint8Array && source.length <= storeLimits.packedBlobBytesMax) {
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
  { expect, collectable, isFrames, keyRecordOf, onVerified }: WriteOptions,
): Promise<WriteResult> {
  let keyRecord: KeyRecord | undefined;
  try {
    checkExpected(expect, spooled.digest);
    onVerified?.(spooled.digest);
    if (keyRecordOf && committer.takesKeyRecords && spooled.kind === 'large')
      keyRecord = await keyRecordOf(spooled.digest);
  } catch (error) {
    await dropSpooled(temporary, spooled);
    throw error;
  }
  const options = { collectable, isFrames, keyRecord };
  if (spooled.kind === 'large' || !committer.compresses) return onlyResult(await committer.commit([spooled], options));
  return onlyResult(await withBuffers((buffers) => committer.commit([compressed(spooled, buffers)], options)));
}

export interface WriteBlobsDeps {
  readonly committer: Committer;
  /** Shared by all batches of the store, in units of `nextSlice`. */
  readonly turns: TurnBudget;
  /** `writeBlob`, for a blob that needs a file. */
  write(bytes: Uint8Array, options: WriteOptions): Promise<WriteResult>;
}

/** Works in slices, so that a large batch delays no other call. The failure of one blob does not affect the others. */
export function writeBlobs(
  { committer, turns, write }: WriteBlobsDeps,
  blobs: readonly NamedBlob[],
  { areVerified, collectable, packs, signal }: WriteManyOptions,
): Promise<BlobResult[]> {
  const results = new Array<BlobResult>(blobs.length);
  const writeLarge = async (index: number, { digest, bytes }: NamedBlob) => {
    results[index] = await write(bytes, { expect: digest, collectable, signal }).catch(asRefusal);
  };
  const commit = async (indexes: readonly number[], packed: readonly Spooled[]) => {
    const committed = await committer.commit(packed, { collectable, packs, signal });
    for (const [at, index] of indexes.entries()) results[index] = committed[at]!;
  };
  return withBuffers(async (buffers) => {
    const writes: Promise<void>[] = [];
    const begin = (writing: Promise<void>) => {
      // The failure is reported when all writes have ended.
      writing.catch(() => {});
      writes.push(writing);
    };
    try {
      for (let index = 0; index < blobs.length;) {
        const { end, cost } = nextSlice(blobs, index, packs);
        await turns.take(cost);
        const [indexes, packed]: [number[], Spooled[]] = [[], []];
        for (; index < end; index++) {
          const blob = blobs[index]!;
          if (!committer.packsAll && !isPackable(blob, packs)) {
            begin(writeLarge(index, blob));
            continue;
          }
          // The first blob does not wait, so that it shares a group commit with its alias.
          if (committer.compresses && index > 0) await takeTurn(blob.bytes.length);
          const verified = verify(blob, areVerified, signal);
          if (verified instanceof CairnError) results[index] = verified;
          else {
            indexes.push(index);
            packed.push(committer.compresses ? compressed(verified, buffers) : verified);
          }
        }
        if (packed.length > 0) begin(commit(indexes, packed));
      }
    } finally {
      await allDone(writes);
    }
    return results;
  });
}

function verify(blob: PackedBlob, isVerified: true | undefined, signal: AbortSignal | undefined) {
  try {
    throwIfCanceled(signal);
    const digest = isVerified ? blob.digest : digestBlob(blob.bytes);
    checkExpected(blob.digest, digest);
    return { kind: 'packed', digest, bytes: blob.bytes, frame: blob.frame, form: blob.form } as const;
  } catch (error) {
    return asRefusal(error);
  }
}

function compressed(blob: PackedBlob, buffers: BufferScope): Spooled {
  return { ...compressPacked(blob, buffers), kind: 'packed' };
}
