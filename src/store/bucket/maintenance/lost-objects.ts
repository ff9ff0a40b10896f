// Finds objects that the bucket has lost, for example to a lifecycle rule, and marks their blobs as damaged. All nodes
// then report those blobs as missing, so clients upload them again. The count of lost objects is published in the
// metadata.

import { type BlobHash, hashHex } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { KvStore } from '../../../meta/kv.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { StoreReport } from '../../cas/store-report.js';
import { findLargeObject } from '../blob-reader.js';
import { type Difference, differenceKey, encodeDifference, headKey } from '../format/commit-log-rows.js';
import { largeFolder } from '../format/large-object.js';
import type { CommitWriter } from '../log/commit-writer.js';
import { type FindInBucketDeps, hasObject } from './find-in-bucket.js';
import { type Inventory, type InventoryDeps, takeInventory } from './inventory.js';

/** A blob whose bytes are gone, with its row. */
export interface LostBlob {
  readonly hash: BlobHash;
  readonly row: BlobRow;
}

type FindDeps = Omit<FindInBucketDeps, 'objects'> & Pick<InventoryDeps, 'objects' | 'commitLog'>;

/** Finds the blobs in the `missing` log objects (by number), and the large blobs whose objects are gone. */
export async function findLostBlobs(deps: FindDeps, missing: ReadonlySet<number>): Promise<LostBlob[]> {
  const { objects, cache, rows, commitLog } = deps;
  /** Whether exactly one large object has the hash. Such a blob needs no request unless it is marked as damaged. */
  const listedOnce = new Map<string, boolean>();
  for await (const { name } of objects.list(largeFolder)) {
    const hex = name.slice(name.lastIndexOf('-') + 1);
    listedOnce.set(hex, !listedOnce.has(hex));
  }
  const isLost = async (hash: BlobHash, row: BlobRow) => {
    if (missing.has(row.segment)) return true;
    if (!row.large || (!row.damaged && listedOnce.get(hashHex(hash)))) return false;
    const large = await findLargeObject(cache, rows, hash);
    return large !== undefined && !(await hasObject(objects, large.name, 1)) && rows.isAt(hash, row);
  };
  const found: LostBlob[] = [];
  for (const damagedOnly of [undefined, true] as const) {
    let after: BlobHash | undefined;
    for (let more = true; more;) {
      if (commitLog.hasEnded) throw new CairnError('unavailable', "this node's session has ended; try again");
      const page = await rows.catalog.list({ after, limit: storeLimits.indexStepRowsMax, damagedOnly });
      for (const { hash, size } of page) {
        if (missing.size === 0 && size <= bucketLimits.sharedObjectBlobBytesMax) continue;
        const row = rows.catalog.find(hash);
        if (row !== undefined && (await isLost(hash, row))) found.push({ hash, row });
      }
      after = page.at(-1)?.hash;
      more = page.length === storeLimits.indexStepRowsMax;
    }
  }
  return found;
}

export interface LostObjectsDeps extends Omit<FindInBucketDeps, 'objects'>, InventoryDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly writer: Pick<CommitWriter, 'append'>;
  /** See `BucketProof.isProven`. */
  readonly isBucketProven: () => boolean;
  readonly report: StoreReport;
}

export class LostObjects {
  /** Never rejects. */
  #running: Promise<unknown> = Promise.resolve();
  #next: Promise<Inventory> | undefined;
  #missingCount = 0;

  constructor(private readonly deps: LostObjectsDeps) {}

  /** Whether another node has found more lost objects than this one. That node may not know which blobs they held. */
  get isOutdated(): boolean {
    return this.deps.commitLog.difference.missing > this.#missingCount;
  }

  /** Compares the whole bucket with the metadata. Concurrent callers share the next comparison. */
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
    const { kv, commitLog, rows, report } = this.deps;
    await rows.catalog.waitWhileLoading();
    const inventory = await takeInventory(this.deps);
    const isMissing = new Set(inventory.missing.map(({ number }) => number));
    const lost = await findLostBlobs(this.deps, isMissing);
    // A rebuild may have removed them meanwhile.
    await commitLog.catchUp();
    const large = lost.filter(({ hash, row }) => !isMissing.has(row.segment) && rows.isAt(hash, row));
    const found = {
      forgotten: inventory.isNewer ? inventory.unregistered.length : 0,
      missing: inventory.missing.filter(({ name }) => rows.has(name)).length + large.length,
    };
    const [known, isProven] = [commitLog.difference, this.deps.isBucketProven()];
    // Forgotten objects count even before the proof, because that count keeps outdated metadata from deleting objects.
    const difference = isProven ? found : { ...known, forgotten: Math.max(known.forgotten, found.forgotten) };
    const { missing } = difference;
    if (difference.forgotten !== known.forgotten || missing !== known.missing) {
      await publishDifference(kv, difference);
      await commitLog.catchUp();
      if (difference.forgotten + missing > 0) {
        report('error', 'the bucket and the metadata differ: `cairn status` has the remedy', difference);
      }
    }
    if (isProven) await this.#markDamaged(lost);
    this.#missingCount = missing;
    return inventory;
  }

  async #markDamaged(lost: readonly LostBlob[]): Promise<void> {
    const { rows, writer } = this.deps;
    for (let at = 0; at < lost.length; at += bucketLimits.bucketCommitBlobsCountMax) {
      const marks = lost.slice(at, at + bucketLimits.bucketCommitBlobsCountMax).map(async ({ hash, row }) => {
        const object = rows.object(row.segment);
        if (row.damaged || object === undefined) return;
        await writer.append({ entry: { kind: 'damaged', hash, object: object.name, offset: row.offset } });
      });
      await Promise.all(marks);
    }
  }
}

export async function publishDifference(kv: Pick<KvStore, 'txn'>, difference: Difference): Promise<void> {
  const isNone = difference.forgotten + difference.missing === 0;
  const key = differenceKey;
  await kv.txn({
    success: [
      isNone ? { kind: 'delete', range: { start: key } } : { kind: 'put', key, value: encodeDifference(difference) },
      { kind: 'put', key: headKey, value: key },
    ],
  });
}
