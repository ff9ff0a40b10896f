// Backfill, hand-off and listing of key records. They merge by last-writer-wins, so transferring all of them is safe.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobHash } from '../../../base/digest.js';
import type { KeyRecord, KeyRecordStore } from '../../../base/key-record-store.js';
import { firstToSucceed } from '../peers/first-to-succeed.js';
import type { NodeStores } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { readersOf } from '../quorum/replica-set.js';
import type { NodeKeyRecords } from './node-key-records.js';
import type { ReplicaKeyRecords } from './replica-key-records.js';

export interface PartitionKeyRecordsDeps {
  readonly map: ClusterMap;
  readonly local: ReplicaKeyRecords;
  readonly nodes: NodeStores<NodeKeyRecords>;
  readonly replicated: Pick<KeyRecordStore, 'write'>;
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

  /** Returns the next page of the cluster's records after `after`, in key order; an empty page is the end. */
  async list(after: BlobHash | undefined): Promise<readonly KeyRecord[]> {
    const { nodes, map } = this.deps;
    const { placement } = map;
    const first = after === undefined ? 0 : partitionOf(placement, after);
    for (let partition = first; partition < placement.partitions.length; partition++) {
      const readers = readersOf(this.deps, partition);
      if (readers.length === 0) continue;
      const list = (from: BlobHash | undefined) =>
        firstToSucceed(readers.map((nodeId) => () => nodes.call(nodeId, (keyRecords) => keyRecords.listNotes(from))));
      const pages = this.#pages(partition, list, undefined, partition === first ? after : undefined);
      const { value } = await pages.next();
      if (value !== undefined) return value;
    }
    return [];
  }

  async *#pages(
    partition: number,
    list: (after: BlobHash | undefined) => Promise<KeyRecord[]>,
    signal: AbortSignal | undefined,
    from?: BlobHash,
  ): AsyncGenerator<KeyRecord[], undefined> {
    const { placement } = this.deps.map;
    const end = lastBefore(placement, partition + 1)!;
    for (let after = from ?? lastBefore(placement, partition); ; ) {
      throwIfCanceled(signal);
      const page = await list(after);
      const keyRecords = page.filter(({ key, bytes }) => partitionOf(placement, key) === partition && bytes.length > 0);
      if (keyRecords.length > 0) yield keyRecords;
      after = page.at(-1)?.key;
      if (after === undefined || Buffer.compare(after, end) >= 0) return;
    }
  }
}
