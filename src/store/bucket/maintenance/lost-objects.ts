// Finds the objects that the bucket has lost, as to a lifecycle rule, and marks all of their blobs as damaged. Those blobs then count as
// missing on all nodes, so clients store them again. The number of lost objects is recorded in the metadata, for every node to report.

import { type BlobHash, hashHex } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { KvStore } from '../../../meta/kv.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { StoreReport } from '../../cas/store-report.js';
import { findOwnObject } from '../blob-reader.js';
import { type Difference, differenceKey, encodeDifference, headKey } from '../format/commit-log-rows.js';
import { largeFolder } from '../format/large-object.js';
import type { CommitWriter } from '../log/commit-writer.js';
import { type FindCopyDeps, hasObject } from './find-in-bucket.js';
import { type Inventory, type InventoryDeps, takeInventory } from './inventory.js';

/** A blob whose bytes are gone, and where its row says that they are. */
export interface LostBlob {
  readonly hash: BlobHash;
  readonly row: BlobRow;
}

type FindDeps = Omit<FindCopyDeps, 'objects'> & Pick<InventoryDeps, 'objects' | 'order'>;

/** The blobs in the missing objects of the log, given by their numbers, and the large blobs whose own objects are gone. */
export async function findLostBlobs(deps: FindDeps, missing: ReadonlySet<number>): Promise<LostBlob[]> {
  const { objects, cache, rows, order } = deps;
  /** A large blob costs a request only if no object has its hash, or several do. */
  const listedOnce = new Map<string, boolean>();
  for await (const { name } of objects.list(largeFolder)) {
    const hex = name.slice(name.lastIndexOf('-') + 1);
    listedOnce.set(hex, !listedOnce.has(hex));
  }
  const isLost = async (hash: BlobHash, row: BlobRow) => {
    if (missing.has(row.segment)) return true;
    if (!row.large || (!row.damaged && listedOnce.get(hashHex(hash)))) return false;
    const own = await findOwnObject(cache, rows, hash);
    return own !== undefined && !(await hasObject(objects, own, 1)) && rows.isAt(hash, row);
  };
  const found: LostBlob[] = [];
  for (const damagedOnly of [undefined, true] as const) {
    let after: BlobHash | undefined;
    for (let more = true; more; ) {
      if (order.isOver) throw new CairnError('unavailable', 'the session of this node has ended: try again');
      const page = await rows.catalog.list({ after, limit: limits.indexStepRowsMax, damagedOnly });
      for (const { hash, size } of page) {
        if (missing.size === 0 && size <= limits.sharedObjectBlobBytesMax) continue;
        const row = rows.catalog.find(hash);
        if (row !== undefined && (await isLost(hash, row))) found.push({ hash, row });
      }
      after = page.at(-1)?.hash;
      more = page.length === limits.indexStepRowsMax;
    }
  }
  return found;
}

export interface LostObjectsDeps extends Omit<FindCopyDeps, 'objects'>, InventoryDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly writer: Pick<CommitWriter, 'append'>;
  readonly report: StoreReport;
}

export class LostObjects {
  readonly #deps: LostObjectsDeps;
  /** Never rejects. */
  #running: Promise<unknown> = Promise.resolve();
  #next: Promise<Inventory> | undefined;
  #missingCount = 0;

  constructor(deps: LostObjectsDeps) {
    this.#deps = deps;
  }

  /** Another node has found more lost objects than this one. It may not know which blobs were in them. */
  get isBehind(): boolean {
    return this.#deps.order.difference.missing > this.#missingCount;
  }

  /** Compares the whole bucket with the metadata. Callers share a comparison that has not begun yet. */
  check(): Promise<Inventory> {
    if (this.#next === undefined) {
      this.#next = this.#running.then(() => {
        this.#next = undefined;
        return this.#check();
      });
      this.#running = this.#next.catch(() => {});
    }
    return this.#next;
  }

  /** Resolves when no comparison is running. */
  async settled(): Promise<void> {
    await this.#running;
  }

  async #check(): Promise<Inventory> {
    const { kv, order, rows, report } = this.#deps;
    const inventory = await takeInventory(this.#deps);
    const isMissing = new Set(inventory.missing.map(({ number }) => number));
    const lost = await findLostBlobs(this.#deps, isMissing);
    // A rebuild may have removed them meanwhile.
    await order.catchUp();
    const large = lost.filter(({ hash, row }) => !isMissing.has(row.segment) && rows.isAt(hash, row));
    const missing = inventory.missing.filter(({ name }) => rows.has(name)).length + large.length;
    const difference = { forgotten: inventory.isNewer ? inventory.unnamed.length : 0, missing };
    if (difference.forgotten !== order.difference.forgotten || missing !== order.difference.missing) {
      await noteDifference(kv, difference);
      await order.catchUp();
      if (difference.forgotten + missing > 0) {
        report('error', 'the bucket and the metadata differ: run `cairn rebuild`', difference);
      }
    }
    await this.#markDamaged(lost);
    this.#missingCount = missing;
    return inventory;
  }

  async #markDamaged(lost: readonly LostBlob[]): Promise<void> {
    const { rows, writer } = this.#deps;
    for (let at = 0; at < lost.length; at += limits.bucketCommitBlobsCountMax) {
      const marks = lost.slice(at, at + limits.bucketCommitBlobsCountMax).map(async ({ hash, row }) => {
        const object = rows.object(row.segment);
        if (row.damaged || object === undefined) return;
        await writer.append({ entry: { kind: 'damaged', hash, object: object.name, offset: row.offset } });
      });
      await Promise.all(marks);
    }
  }
}

export async function noteDifference(kv: Pick<KvStore, 'txn'>, difference: Difference): Promise<void> {
  const isNone = difference.forgotten + difference.missing === 0;
  const key = differenceKey;
  await kv.txn({
    success: [
      isNone ? { kind: 'delete', range: { start: key } } : { kind: 'put', key, value: encodeDifference(difference) },
      { kind: 'put', key: headKey, value: key },
    ],
  });
}
