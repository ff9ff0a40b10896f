// The fast path of a commit. It queues the record of each new small blob without a promise of its own. The lookup of a blob
// and its record are in one turn of the event loop, so nothing comes between them. A blob that must wait for anything takes
// the general path, and does not delay the others.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { BlobResult } from '../../../base/store/blob-result.js';
import type { Collectable, Durability, WriteManyOptions, WriteResult } from '../../../base/store/blob-store.js';
import type { Quota } from '../../../base/store/quota.js';
import type { DiskReserve } from '../../../lib/log/disk-reserve.js';
import type { AppendObserver, Log } from '../../../lib/log/log.js';
import type { RecordPlace } from '../../../lib/log/record.js';
import type { Catalog } from '../rows/catalog.js';
import { usesFiles } from '../rows/table-slot.js';
import type { SyncFailure } from '../sync-failure.js';
import type { CommitQueue } from './commit-queue.js';
import { nextSlice } from './next-slice.js';
import { type PackedBlob, packedRecordOf } from './packed-blob.js';

export interface BatchCommitDeps {
  readonly log: Log;
  readonly catalog: Catalog;
  readonly queue: CommitQueue;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly quota: Quota | undefined;
  /** Limits how many blobs all commits together queue in one turn of the event loop. */
  readonly turns: TurnBudget;
  readonly durability: Durability;
  /** Called in log order, when a blob's record is durable. */
  appear(blob: PackedBlob, place: RecordPlace, collectable: Collectable | undefined): void;
  /** See `isIntactNow` in `verify-blob.ts`. */
  isIntactNow(hash: BlobHash): boolean;
  /** The general path. */
  commitOne(blob: PackedBlob, collectable: Collectable | undefined): Promise<WriteResult>;
}

export class BatchCommit implements AppendObserver {
  /** For a blob in flight, this holds the result that it gets on success. */
  readonly #results: BlobResult[];
  readonly #others: Promise<void>[] = [];
  #inFlight = 0;
  #onIdle: (() => void) | undefined;
  /** The first error that is not a `CairnError`. It means a bug, so the whole call fails with it. */
  #defect: unknown;

  constructor(
    private readonly deps: BatchCommitDeps,
    private readonly blobs: readonly PackedBlob[],
    private readonly collectable: Collectable | undefined,
  ) {
    this.#results = new Array(blobs.length);
  }

  /** Called once. Resolves when every blob has a result. */
  async run({ packs, signal }: Pick<WriteManyOptions, 'packs' | 'signal'>): Promise<BlobResult[]> {
    for (let index = 0; index < this.blobs.length;) {
      const { end, cost } = nextSlice(this.blobs, index, packs);
      await this.deps.turns.take(cost);
      await this.deps.log.waitForSpace();
      for (; index < end; index++) {
        try {
          throwIfCanceled(signal);
          this.#begin(index, this.blobs[index]!);
        } catch (error) {
          this.#refuse(index, error);
        }
      }
    }
    if (this.#others.length > 0) await Promise.all(this.#others);
    if (this.#inFlight > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    if (this.#defect !== undefined) throw this.#defect;
    return this.#results;
  }

  #begin(index: number, blob: PackedBlob): void {
    const { log, catalog, queue, syncFailure, reserve, quota, durability } = this.deps;
    const { collectable } = this;
    const { digest, bytes } = blob;
    syncFailure.refuseWrites();
    quota?.want(digest.hash);
    const row = catalog.find(digest.hash);
    const isStored = row !== undefined && !row.damaged && (collectable !== undefined || row.collectable === undefined);
    const existed = digest.size === 0 || isStored;
    // A file may be gone, a copy may be damaged, and a collectable write that repairs a damaged blob may have to leave it standalone.
    const needsCheck =
      (row?.damaged && collectable) || usesFiles(row) || (isStored && !this.deps.isIntactNow(digest.hash));
    if (needsCheck || (!existed && (quota?.hasSpace(bytes.length) === false || !queue.tryBegin(digest.hash)))) {
      this.#track(index, this.deps.commitOne(blob, collectable));
      return;
    }
    this.#results[index] = { digest, existed, durability };
    if (existed) return;
    this.#inFlight++;
    try {
      reserve.refuseWhenFull();
      quota?.take(bytes.length);
    } catch (error) {
      this.#end(digest);
      throw error;
    }
    try {
      log.enqueue(packedRecordOf(blob, collectable), this, index);
    } catch (error) {
      this.failed(index, error);
    }
  }

  durable(index: number, place: RecordPlace): void {
    const blob = this.blobs[index]!;
    this.deps.appear(blob, place, this.collectable);
    this.deps.quota?.settle(blob.bytes.length);
    this.#end(blob.digest);
  }

  failed(index: number, error: unknown): void {
    const blob = this.blobs[index]!;
    this.#refuse(index, error);
    this.deps.quota?.settle(blob.bytes.length);
    this.#end(blob.digest);
  }

  #end({ hash }: Digest): void {
    this.deps.queue.end(hash);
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
