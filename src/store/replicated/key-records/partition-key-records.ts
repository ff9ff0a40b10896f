// Backfill, hand-off and listing of key records. They merge by last-writer-wins, so transferring all of them is safe.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { KeyRecord, KeyRecordStore } from '../../../base/store/key-record-store.js';
import type { NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { mayHideWrite, missesNothing, readersOf } from '../quorum/replica-set.js';
import type { NodeKeyRecords } from './node-key-records.js';
import type { ReplicaKeyRecords } from './replica-key-records.js';

export interface PartitionKeyRecordsDeps {
  readonly map: ClusterMap;
  readonly local: ReplicaKeyRecords;
  readonly nodes: NodeStores<NodeKeyRecords>;
  readonly replicated: Pick<KeyRecordStore, 'write'>;
  readonly isLater: (keyRecord: Uint8Array, other: Uint8Array) => boolean;
}

export class PartitionKeyRecords {
  constructor(private readonly deps: PartitionKeyRecordsDeps) {}

  /** Merges the partition's records from each of the nodes into the local replica. */
  async backfill(partition: number, nodeIds: readonly string[], signal: AbortSignal | undefined): Promise<void> {
    const { nodes, local } = this.deps;
    for (const nodeId of nodeIds) {
      const list = (after: BlobHash | undefined) => nodes.call(nodeId, (keyRecords) => keyRecords.listNotes(after));
      for await (const keyRecords of this.#pages(partition, list, signal)) await local.mergeNotes(keyRecords);
    }
  }

  async hasLocal(partition: number, signal: AbortSignal | undefined): Promise<boolean> {
    const pages = this.#pages(partition, (after) => this.deps.local.listNotes(after), signal);
    return (await pages.next()).done !== true;
  }

  /** Writes the local records of the partition to its replicas, and deletes them here. */
  async leave(partition: number, signal: AbortSignal | undefined): Promise<void> {
    const { replicated, local } = this.deps;
    for await (const keyRecords of this.#pages(partition, (after) => local.listNotes(after), signal)) {
      await replicated.write(keyRecords);
      await local.delete(keyRecords.map(({ key }) => key));
    }
  }

  /**
   * Returns the next page of the cluster's records after `after`, in key order; an empty page is the end. Throws
   * `unavailable` instead of leaving out an acknowledged write.
   */
  async list(after: BlobHash | undefined): Promise<readonly KeyRecord[]> {
    const { placement } = this.deps.map;
    const first = after === undefined ? 0 : partitionOf(placement, after);
    for (let partition = first; partition < placement.partitions.length; partition++) {
      const list = (from: BlobHash | undefined) => this.#listPartition(partition, from);
      const pages = this.#pages(partition, list, undefined, partition === first ? after : undefined);
      const { value } = await pages.next();
      if (value !== undefined) return value;
    }
    return [];
  }

  /** One current replica suffices. Without one, the pages of all nodes are merged. */
  async #listPartition(partition: number, after: BlobHash | undefined): Promise<KeyRecord[]> {
    const { nodes, map, isLater } = this.deps;
    const listOn = (nodeId: string) => nodes.call(nodeId, (keyRecords) => keyRecords.listNotes(after)).catch(() => {});
    const readers = readersOf(this.deps, partition);
    const unresponsive: string[] = [];
    for (const nodeId of readers.filter((each) => missesNothing(map, each, partition))) {
      const page = await listOn(nodeId);
      if (page !== undefined) return page;
      unresponsive.push(nodeId);
    }
    const others = readers.filter((nodeId) => !unresponsive.includes(nodeId));
    const responses = await Promise.all(others.map(listOn));
    unresponsive.push(...others.filter((_, index) => responses[index] === undefined));
    if (mayHideWrite(map, partition, unresponsive)) {
      throw new CairnError('unavailable', `cannot list the keys: no response from ${unresponsive.join(', ')}`);
    }
    return mergePages(
      responses.filter((page) => page !== undefined),
      isLater,
    );
  }

  async *#pages(
    partition: number,
    list: (after: BlobHash | undefined) => Promise<KeyRecord[]>,
    signal: AbortSignal | undefined,
    from?: BlobHash,
  ): AsyncGenerator<KeyRecord[], undefined> {
    const { placement } = this.deps.map;
    const end = lastBefore(placement, partition + 1)!;
    for (let after = from ?? lastBefore(placement, partition); ;) {
      throwIfCanceled(signal);
      const page = await list(after);
      const keyRecords = page.filter(({ key, bytes }) => partitionOf(placement, key) === partition && bytes.length > 0);
      if (keyRecords.length > 0) yield keyRecords;
      after = page.at(-1)?.key;
      if (after === undefined || Buffer.compare(after, end) >= 0) return;
    }
  }
}

/** Ends at the earliest last key, because that node may have more records after it. */
function mergePages(pages: readonly KeyRecord[][], isLater: PartitionKeyRecordsDeps['isLater']): KeyRecord[] {
  const [end] = pages.flatMap((page) => page.at(-1)?.key ?? []).sort(Buffer.compare);
  const latest = new Map<string, KeyRecord>();
  for (const record of pages.flat()) {
    const known = latest.get(hashKey(record.key));
    const replaces =
      known === undefined ||
      known.bytes.length === 0 ||
      (record.bytes.length > 0 && isLater(record.bytes, known.bytes));
    if (replaces && Buffer.compare(record.key, end!) <= 0) latest.set(hashKey(record.key), record);
  }
  return [...latest.values()].sort((one, other) => Buffer.compare(one.key, other.key));
}
