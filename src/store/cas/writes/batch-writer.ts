// One `writeMany` call of the local store. New small blobs are enqueued in the log without a promise each; all others
// go through `write`. Each slice of the batch is hashed, looked up and enqueued in one turn of the event loop, so
// nothing comes between a blob's lookup and its commit. One blob's failure does not affect the others.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Durability, NamedBlob, WriteManyOptions, WriteResult } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { checkExpected } from '../../../base/expected-blob.js';
import { limits } from '../../../base/limits.js';
import { BufferScope } from '../../../base/node/buffer-scope.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { Quota } from '../../../base/quota.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import type { DiskReserve } from '../../../lib/log/disk-reserve.js';
import type { AppendObserver, Log } from '../../../lib/log/log.js';
import type { RecordPlace } from '../../../lib/log/record.js';
import type { Catalog } from '../rows/catalog.js';
import type { SyncFailure } from '../sync-failure.js';
import type { CommitQueue } from './commit-queue.js';
import { compressPacked, isPackable, type PackedBlob, packedRecordOf } from './packed-blob.js';

export interface BatchWriterDeps extends WriteManyOptions {
  readonly log: Log;
  readonly catalog: Catalog;
  readonly commits: CommitQueue;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly quota: Quota | undefined;
  readonly compresses: boolean;
  /** Limits how many blobs all writers together hash and queue in one turn of the event loop. */
  readonly turns: TurnBudget;
  readonly durability: Durability;
  /** Called in log order, when a small blob's record is durable. */
  readonly appear: (blob: PackedBlob, place: RecordPlace) => void;
  readonly writeLarge: (blob: NamedBlob) => Promise<WriteResult>;
  /** Commits a verified small blob on the slow path, which waits for eviction and for other writers of the blob. */
  readonly commitSmall: (blob: PackedBlob) => Promise<WriteResult>;
}

export class BatchWriter implements AppendObserver {
  /** A blob in flight has its stored form here. */
  readonly #blobs: PackedBlob[];
  /** For a blob in flight, this holds the result that it gets on success. */
  readonly #results: (WriteResult | CairnError)[];
  readonly #others: Promise<void>[] = [];
  /** For the frames of the blobs. */
  readonly #buffers = new BufferScope();
  #inFlight = 0;
  #onIdle: (() => void) | undefined;
  /** The first error that is not a `CairnError`. It means a bug, so the whole call fails with it. */
  #defect: unknown;

  constructor(
    private readonly deps: BatchWriterDeps,
    blobs: readonly PackedBlob[],
  ) {
    this.#blobs = [...blobs];
    this.#results = new Array(blobs.length);
  }

  /** Called once. Resolves when every blob has a result. */
  async run(): Promise<(WriteResult | CairnError)[]> {
    for (let next = 0; next < this.#blobs.length; ) {
      const { end, cost } = this.#slice(next);
      await this.deps.turns.take(cost);
      await this.deps.log.waitForSpace();
      for (; next < end; next++) this.#begin(next, this.#blobs[next]!);
    }
    await Promise.all(this.#others);
    if (this.#inFlight > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    this.#buffers.end(true);
    if (this.#defect !== undefined) throw this.#defect;
    return this.#results;
  }

  /** The end of the slice that starts here, and its cost in the turn budget. */
  #slice(start: number): { readonly end: number; readonly cost: number } {
    const { writeSliceCountMax, writeSliceBytesMax } = limits;
    const endMax = Math.min(this.#blobs.length, start + writeSliceCountMax);
    let end = start;
    let bytes = 0;
    for (; end < endMax && bytes < writeSliceBytesMax; end++) bytes += this.#blobs[end]!.bytes.length;
    return { end, cost: Math.max(end - start, Math.ceil((bytes / writeSliceBytesMax) * writeSliceCountMax)) };
  }

  #begin(index: number, blob: PackedBlob): void {
    const { syncFailure, signal, areVerified, packs } = this.deps;
    try {
      throwIfCanceled(signal);
      syncFailure.refuseWrites();
      if (!isPackable(blob, packs)) {
        this.#track(index, this.deps.writeLarge(blob));
        return;
      }
      const digest = areVerified ? blob.digest : digestBlob(blob.bytes);
      checkExpected(blob.digest, digest);
      this.#beginSmall(index, areVerified ? blob : { ...blob, digest });
    } catch (error) {
      this.#refuse(index, error);
    }
  }

  #beginSmall(index: number, received: PackedBlob): void {
    const { digest } = received;
    const { log, catalog, commits, reserve, quota, collectable, compresses } = this.deps;
    quota?.want(digest.hash);
    const existed =
      digest.size === 0 || (collectable ? catalog.hasIntact(digest.hash) : catalog.hasStandalone(digest.hash));
    // A collectable write that repairs a damaged blob may have to leave it standalone; `commitSmall` decides that.
    const isRepair = !existed && collectable && catalog.has(digest.hash);
    const blob = compresses && !existed ? compressPacked(received, this.#buffers) : received;
    if (!existed && (isRepair || quota?.hasSpace(blob.bytes.length) === false || !commits.tryBegin(digest.hash))) {
      this.#track(index, this.deps.commitSmall(blob));
      return;
    }
    this.#results[index] = { digest, existed, durability: this.deps.durability };
    if (existed) return;
    this.#blobs[index] = blob;
    this.#inFlight++;
    try {
      reserve.refuseWhenFull();
      quota?.take(blob.bytes.length);
    } catch (error) {
      this.#refuse(index, error);
      this.#end(digest);
      return;
    }
    try {
      log.enqueue(packedRecordOf(blob, collectable), this, index);
    } catch (error) {
      this.failed(index, error);
    }
  }

  durable(index: number, place: RecordPlace): void {
    const blob = this.#blobs[index]!;
    this.deps.appear(blob, place);
    this.deps.quota?.settle(blob.bytes.length);
    this.#end(blob.digest);
  }

  failed(index: number, error: unknown): void {
    const blob = this.#blobs[index]!;
    this.#refuse(index, error);
    this.deps.quota?.settle(blob.bytes.length);
    this.#end(blob.digest);
  }

  #end({ hash }: Digest): void {
    this.deps.commits.end(hash);
    if (--this.#inFlight === 0) this.#onIdle?.();
  }

  #track(index: number, writing: Promise<WriteResult>): void {
    this.#others.push(
      writing.then(
        (result) => {
          this.#results[index] = result;
        },
        (error: unknown) => this.#refuse(index, error),
      ),
    );
  }

  #refuse(index: number, error: unknown): void {
    if (!(error instanceof CairnError)) this.#defect ??= error;
    this.#results[index] =
      error instanceof CairnError ? error : new CairnError('internal', 'the write failed unexpectedly');
  }
}
