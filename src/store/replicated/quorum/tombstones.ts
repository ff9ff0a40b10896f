// Tombstones: one metadata row for each recently deleted blob. A replica that missed a delete drops its copy only if
// there is a tombstone. Otherwise it keeps the blob, and the other replicas fetch it.
//
// A write does not remove its blob's tombstone, so that writes need no metadata transaction. A tombstone alone
// therefore proves nothing: see `repair/deleted-blobs.ts`.
//
// The rows are bounded by count, not by age, so a wrong clock cannot expire them. They are in 256 shards by the first
// byte of the hash, and each shard keeps its newest rows. Explicit deletes are counted separately, so that evictions
// cannot push them out.

import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, hashHex, hashKey } from '../../../base/digest.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import type { Random } from '../../../base/random.js';
import { keyText, prefixRange, textKey, unchanged } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';

/**
 * Tombstones of each kind that each of the 256 shards keeps, and how many of explicit deletes while a node is stale in the shard's
 * partition. Multiples of 4.
 */
export const tombstonesPerShardCount = { usually: 1024, whileStale: 16_384 } as const;
const tombstoneReadsConcurrencyMax = 64;

/** `deleted` by a user, or `collected` by garbage collection or eviction. */
export type TombstoneKind = 'deleted' | 'collected';

export interface TombstonesDeps {
  readonly kv: Pick<KvStore, 'txn' | 'range'>;
  readonly map: Pick<ClusterMap, 'placement' | 'isStale'>;
  readonly random: Random;
}

/** Not under `cluster/`, which every node keeps in memory. Backups omit `retain/`. */
const prefix = 'retain/tombstones/';

export class Tombstones {
  constructor(private readonly deps: TombstonesDeps) {}

  /** Writes durable tombstones. Call it (again) after marking a node that missed the delete: see `weighTombstone`. */
  async record(blobs: readonly BlobHash[], kind: TombstoneKind): Promise<void> {
    const { kv, random } = this.deps;
    const value = textKey(kind);
    const distinct = [...new Map(blobs.map((blob) => [hashKey(blob), blob])).values()];
    await Promise.all(
      batchesOf(distinct).map((batch) => {
        const write = () => kv.txn({ success: batch.map((blob) => ({ kind: 'put', key: keyOf(blob), value })) });
        // Retry once: the unresponsive replica may also have been the metadata's leader.
        return write().catch((error: unknown) => (isUnreachable(error) ? write() : Promise.reject(error)));
      }),
    );
    for (const blob of distinct) {
      // Prune at random, on average when a shard has grown by a quarter. A counter would be lost in a restart.
      const countMax = this.#countMax(blob, kind);
      if (Buffer.from(random.bytes(4)).readUInt32BE() % (countMax / 4) !== 0) continue;
      await this.#prune(hashHex(blob).slice(0, 2), kind, countMax).catch((error: unknown) => {
        if (!isUnreachable(error)) throw error;
      });
    }
  }

  /** Returns the revisions of the blobs' tombstones, by `hashKey`. */
  async find(blobs: readonly BlobHash[]): Promise<ReadonlyMap<string, number>> {
    const { kv } = this.deps;
    const semaphore = new Semaphore(tombstoneReadsConcurrencyMax);
    const pages = await Promise.all(blobs.map((blob) => semaphore.run(() => kv.range({ start: keyOf(blob) }))));
    return new Map(blobs.flatMap((blob, at) => pages[at]!.items.map(({ revision }) => [hashKey(blob), revision])));
  }

  /** How many rows of this kind the blob's shard keeps. It keeps more explicit deletes while a replica is stale. */
  #countMax(blob: BlobHash, kind: TombstoneKind): number {
    const { map } = this.deps;
    const partition = partitionOf(map.placement, blob);
    const { replicas, joining, leaving } = map.placement.partitions[partition]!;
    const isNeeded = [...replicas, ...joining, ...leaving].some((nodeId) => map.isStale(nodeId, partition));
    return tombstonesPerShardCount[isNeeded && kind === 'deleted' ? 'whileStale' : 'usually'];
  }

  async #prune(shard: string, kind: TombstoneKind, countMax: number): Promise<void> {
    const { kv } = this.deps;
    const rows: KeyValue[] = [];
    for (let more = true; more;) {
      const page = await kv.range(prefixRange(textKey(prefix + shard)), { after: rows.at(-1)?.key });
      rows.push(...page.items);
      more = page.more;
    }
    rows.sort((a, b) => b.revision - a.revision);
    const oldest = rows.filter(({ value }) => keyText(value) === kind).slice(countMax);
    for (const batch of batchesOf(oldest)) {
      await kv.txn({
        // The tombstone may have been rewritten by another delete.
        compares: batch.map((row) => unchanged(row.key, row)),
        success: batch.map(({ key }) => ({ kind: 'delete', range: { start: key } })),
      });
    }
  }
}

function keyOf(blob: BlobHash): Uint8Array {
  return textKey(prefix + hashHex(blob));
}

/** Splits the items into batches that fit into a transaction. */
function batchesOf<T>(items: readonly T[]): T[][] {
  const size = metadataLimits.kvOperationsCountMax;
  return Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size));
}
