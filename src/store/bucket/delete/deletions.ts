// Deletes blobs for callers of this node. What is asked for while a removal goes on waits, and goes together.

import { Batcher, type Queued } from '../../../base/async/batcher.js';
import type { DeleteOptions } from '../../../base/blob-store.js';
import type { DeletionCause } from '../../../base/deletion-cause.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { limits } from '../../../base/limits.js';
import { unlessNote } from '../../cas/rows/table-slot.js';
import type { RemovalTerms } from '../format/commit-log-rows.js';
import type { SharedOrder } from '../log/commit-log.js';
import type { ObjectRows } from '../log/object-rows.js';
import type { Garbage } from './dead-objects.js';
import type { OpenRemoval, Removals } from './two-phase-delete.js';

type Deletion = Queued<{ readonly hashes: readonly BlobHash[]; readonly options: DeleteOptions }, boolean[]>;

export interface DeletionsDeps {
  readonly order: SharedOrder;
  readonly rows: ObjectRows;
  readonly removals: Removals;
  readonly garbage: Garbage;
  /** See `findOwnObject`. */
  readonly ownObjectOf: (hash: BlobHash) => Promise<string | undefined>;
}

/** Blobs that count as missing for whoever would rely on them; see `SharedBlobs` in `retain/`. */
export interface PreparedDelete {
  readonly blobs: BlobHash[];
  end(unneeded: readonly BlobHash[]): Promise<{ readonly deleted: BlobHash[]; readonly spared: BlobHash[] }>;
}

export class Deletions {
  readonly #deps: DeletionsDeps;
  readonly #batcher = new Batcher({
    select: sameKind,
    run: async (batch) => {
      const deleted = await this.#deleteAll(batch);
      // If several callers name the same blob, only the first learns that it existed.
      for (const { request, resolve } of batch) resolve(request.hashes.map((hash) => deleted.delete(hashKey(hash))));
    },
  });

  constructor(deps: DeletionsDeps) {
    this.#deps = deps;
  }

  delete(hashes: readonly BlobHash[], options: DeleteOptions): Promise<boolean[]> {
    return this.#batcher.add({ hashes, options });
  }

  /** Returns what was there, by `hashKey`. */
  async #deleteAll(batch: readonly Deletion[]): Promise<Set<string>> {
    const { order, removals } = this.#deps;
    const { collectableOnly = false, isHeld } = batch[0]!.request.options;
    await order.catchUp();
    const wanted = new Map(batch.flatMap(({ request }) => request.hashes.map((hash) => [hashKey(hash), hash])));
    const present = [...wanted.values()].filter((hash) => this.#isThere(hash, collectableOnly));
    const deleted = new Set<string>();
    for (let at = 0; at < present.length; at += limits.bucketDeleteBatchCountMax) {
      const step = present.slice(at, at + limits.bucketDeleteBatchCountMax);
      const removal = await removals.begin({ kind: collectableOnly ? 'parts' : 'all', unusedSeconds: 0 }, step);
      const going = step.filter((hash) => removal.has(hash) && this.#isThere(hash, collectableOnly) && !isHeld?.(hash));
      for (const hash of await this.#end(removal, going)) deleted.add(hashKey(hash));
    }
    return deleted;
  }

  /** Returns what was deleted. */
  async #end(removal: OpenRemoval, going: readonly BlobHash[]): Promise<BlobHash[]> {
    const { order, garbage, ownObjectOf } = this.#deps;
    /** By `hashKey`. If one is not found, it is when its session is over. */
    const own = new Map<string, string>();
    for (const hash of going) {
      const object = await ownObjectOf(hash).catch(() => undefined);
      if (object !== undefined) own.set(hashKey(hash), object);
    }
    const deleted = await removal.end(going);
    const objects = deleted.flatMap((hash) => own.get(hashKey(hash)) ?? []);
    garbage.add(objects, order.applied);
    return deleted;
  }

  #isThere(hash: BlobHash, collectableOnly: boolean): boolean {
    const row = unlessNote(this.#deps.rows.catalog.find(hash));
    return row !== undefined && (!collectableOnly || row.collectable === true);
  }

  /** Has blobs count as missing for everybody who would rely on them, on all nodes, until `end`. Leaves out what the cause is not about. */
  async condemn(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete> {
    const { order, rows } = this.#deps;
    await order.catchUp();
    const isOrdered = cause === 'ordered';
    const mayGo = (hash: BlobHash) => {
      const row = unlessNote(rows.catalog.find(hash));
      // Parts go because nothing needs them, and others because nobody uses them.
      return row !== undefined && (isOrdered || (row.collectable === true) === (cause === 'unneeded'));
    };
    const present = blobs.filter(mayGo);
    if (present.length === 0) return { blobs: [], end: async () => ({ deleted: [], spared: [] }) };
    const wereThere = new Set(present.map(hashKey));
    const removal = await this.#deps.removals.begin(termsOf(cause), present);
    return {
      // Who has ordered it is told of each blob that somebody is storing.
      blobs: present.filter((hash) => isOrdered || removal.has(hash)),
      end: async (unneeded) => {
        const going = unneeded.filter((hash) => removal.has(hash) && mayGo(hash));
        const deleted = await this.#end(removal, going);
        const gone = new Set(deleted.map(hashKey));
        const isSpared = (key: string) => wereThere.has(key) && !gone.has(key);
        return { deleted, spared: unneeded.filter((hash) => isSpared(hashKey(hash))) };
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

function termsOf(cause: DeletionCause): RemovalTerms {
  if (typeof cause === 'object') return { kind: 'unused', unusedSeconds: Math.max(0, cause.unusedSeconds) };
  return { kind: cause === 'ordered' ? 'ordered' : 'parts', unusedSeconds: 0 };
}
