// Runs this node's deletions through the two-phase delete. Requests that arrive during one round are batched into the
// next.

import { Batcher, type Queued } from '../../../base/async/batcher.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { DeleteOptions } from '../../../base/store/blob-store.js';
import type { DeletionCause } from '../../../base/store/deletion-cause.js';
import { unlessKeyRecord } from '../../cas/rows/table-slot.js';
import type { DeleteTerms } from '../format/commit-log-rows.js';
import type { LargeObject } from '../format/large-object.js';
import type { CommitLog } from '../log/commit-log.js';
import type { ObjectRows } from '../log/object-rows.js';
import type { DeadObjects } from './dead-objects.js';
import type { OpenDelete, TwoPhaseDelete } from './two-phase-delete.js';

type Deletion = Queued<{ readonly hashes: readonly BlobHash[]; readonly options: DeleteOptions }, boolean[]>;

export interface DeletionsDeps {
  readonly commitLog: CommitLog;
  readonly rows: ObjectRows;
  readonly twoPhaseDelete: TwoPhaseDelete;
  readonly deadObjects: DeadObjects;
  /** See `findLargeObject`. */
  readonly largeObjectOf: (hash: BlobHash) => Promise<LargeObject | undefined>;
}

/** Blobs that are prepared for deletion; see `SharedBlobs` in `store/gc/`. */
export interface PreparedDelete {
  readonly blobs: BlobHash[];
  commit(unneeded: readonly BlobHash[]): Promise<{ readonly deleted: BlobHash[]; readonly aborted: BlobHash[] }>;
}

export class Deletions {
  readonly #batcher = new Batcher({
    select: sameKind,
    run: async (batch) => {
      const deleted = await this.#deleteAll(batch);
      // If several callers name the same blob, only the first learns that it existed.
      for (const { request, resolve } of batch) resolve(request.hashes.map((hash) => deleted.delete(hashKey(hash))));
    },
  });

  constructor(private readonly deps: DeletionsDeps) {}

  delete(hashes: readonly BlobHash[], options: DeleteOptions): Promise<boolean[]> {
    return this.#batcher.add({ hashes, options });
  }

  /** Returns the `hashKey`s of the blobs that existed. */
  async #deleteAll(batch: readonly Deletion[]): Promise<Set<string>> {
    const { commitLog, twoPhaseDelete } = this.deps;
    const { collectableOnly = false, isHeld } = batch[0]!.request.options;
    await commitLog.catchUp();
    const wanted = new Map(batch.flatMap(({ request }) => request.hashes.map((hash) => [hashKey(hash), hash])));
    await this.deps.rows.catalog.preload([...wanted.values()]);
    const present = [...wanted.values()].filter((hash) => this.#isPresent(hash, collectableOnly));
    const deleted = new Set<string>();
    for (let at = 0; at < present.length; at += bucketLimits.bucketDeleteBatchCountMax) {
      const step = present.slice(at, at + bucketLimits.bucketDeleteBatchCountMax);
      const pending = await twoPhaseDelete.prepare({ kind: collectableOnly ? 'parts' : 'all', unusedSeconds: 0 }, step);
      const candidates = step.filter(
        (hash) => pending.has(hash) && this.#isPresent(hash, collectableOnly) && !isHeld?.(hash),
      );
      for (const hash of await this.#commit(pending, candidates)) deleted.add(hashKey(hash));
    }
    return deleted;
  }

  /** Commits the delete and discards the blobs' large objects. Returns the deleted blobs. */
  async #commit(pending: OpenDelete, candidates: readonly BlobHash[]): Promise<BlobHash[]> {
    const { commitLog, deadObjects, largeObjectOf } = this.deps;
    /** By `hashKey`. Orphan collection finds any object whose lookup fails, once its session has ended. */
    const largeObjects = new Map<string, LargeObject>();
    for (const hash of candidates) {
      const object = await largeObjectOf(hash).catch(() => undefined);
      if (object !== undefined) largeObjects.set(hashKey(hash), object);
    }
    const deleted = await pending.commit(candidates);
    const objects = deleted.flatMap((hash) => largeObjects.get(hashKey(hash)) ?? []);
    deadObjects.addLarge(objects, commitLog.applied);
    return deleted;
  }

  #isPresent(hash: BlobHash, collectableOnly: boolean): boolean {
    const row = unlessKeyRecord(this.deps.rows.catalog.find(hash));
    return row !== undefined && (!collectableOnly || row.collectable !== undefined);
  }

  /** Prepares a delete: until `commit`, no client may rely on the blobs. Skips those that the cause does not cover. */
  async prepare(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete> {
    const { commitLog, rows } = this.deps;
    // The caller learns of key records, which may reference the blobs, as they are loaded.
    await rows.catalog.requireAll();
    await commitLog.catchUp();
    await rows.catalog.preload(blobs);
    const isExplicit = cause === 'ordered';
    const isEligible = (hash: BlobHash) => {
      const row = unlessKeyRecord(rows.catalog.find(hash));
      // GC deletes only collectable blobs; eviction only standalone ones.
      return row !== undefined && (isExplicit || (row.collectable !== undefined) === (cause === 'unneeded'));
    };
    const present = blobs.filter(isEligible);
    if (present.length === 0) return { blobs: [], commit: async () => ({ deleted: [], aborted: [] }) };
    const existed = new Set(present.map(hashKey));
    const pending = await this.deps.twoPhaseDelete.prepare(termsOf(cause), present);
    return {
      // An explicit delete also lists blobs that a vote excluded, so that its caller learns that they were retained.
      blobs: present.filter((hash) => isExplicit || pending.has(hash)),
      commit: async (unneeded) => {
        const candidates = unneeded.filter((hash) => pending.has(hash) && isEligible(hash));
        const deleted = await this.#commit(pending, candidates);
        const gone = new Set(deleted.map(hashKey));
        const isRetained = (key: string) => existed.has(key) && !gone.has(key);
        return { deleted, aborted: unneeded.filter((hash) => isRetained(hashKey(hash))) };
      },
    };
  }
}

/** The first deletion, with all others of its kind. A deletion with an `isHeld` callback runs alone. */
function sameKind(queue: readonly Deletion[]): Deletion[] {
  const first = queue[0]!;
  const isAlike = ({ request: { options } }: Deletion) =>
    options.isHeld === undefined && options.collectableOnly === first.request.options.collectableOnly;
  return isAlike(first) ? queue.filter(isAlike) : [first];
}

function termsOf(cause: DeletionCause): DeleteTerms {
  if (typeof cause === 'object') return { kind: 'unused', unusedSeconds: cause.unusedSeconds };
  return { kind: cause === 'ordered' ? 'ordered' : 'parts', unusedSeconds: 0 };
}
