// This node's own notes, as all nodes of the cluster use them, this one included. It takes only notes of groups that it keeps. Of two
// notes under one key the later one stays, in whichever order they come, so nodes that have met the same notes agree.

import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { FoundKeyRecord, KeyRecord, LocalKeyRecordStore } from '../../../base/key-record-store.js';
import { limits } from '../../../base/limits.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { endBehind, partitionOf } from '../placement/placement.js';
import type { NodeKeyRecords } from './node-key-records.js';

export interface ReplicaKeyRecordsDeps {
  readonly keyRecords: LocalKeyRecordStore;
  readonly map: Pick<ClusterMap, 'self' | 'placement' | 'onChange'>;
  readonly clock: Pick<Clock, 'after'>;
  /** Whether the first of two notes under one key wins. */
  readonly isLater: (note: Uint8Array, other: Uint8Array) => boolean;
  readonly findReferences: NodeKeyRecords['findReferences'];
}

const nothing = new Uint8Array(0);

export class ReplicaKeyRecords implements NodeKeyRecords {
  readonly #deps: ReplicaKeyRecordsDeps;
  /** Keys of notes that may be dropped, by `hashKey`. Whoever writes one of them takes it out. */
  readonly #unused = new Set<Set<string>>();

  constructor(deps: ReplicaKeyRecordsDeps) {
    this.#deps = deps;
  }

  readNotes(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return this.#deps.keyRecords.read(keys);
  }

  async mergeNotes(keyRecords: readonly KeyRecord[]): Promise<void> {
    const { map, clock, isLater } = this.#deps;
    const { self } = map;
    const keeps = ({ key }: KeyRecord) => {
      const { replicas, joining } = map.placement.groups[partitionOf(map.placement, key)]!;
      return replicas.includes(self) || joining.includes(self);
    };
    const onChange = (listener: () => void) => map.onChange(listener);
    // The sender may know more than this node, which then hears of it soon.
    if (!(await untilTrue(() => keyRecords.every(keeps), onChange, clock, limits.placementLagMilliseconds))) {
      throw new CairnError('conflict', `${self} does not keep these notes: the sender has an old placement`);
    }
    await this.#deps.keyRecords.write(keyRecords, (known, { key, bytes }) => {
      for (const unused of this.#unused) unused.delete(hashKey(key));
      return isLater(bytes, known);
    });
  }

  async listNotes(after: BlobHash | undefined): Promise<KeyRecord[]> {
    const { keyRecords, map } = this.#deps;
    if (keyRecords.count === 0) return [];
    // There may be few among very many blobs, and who asks wants those of one group.
    const end = endBehind(map.placement, after);
    const found = await keyRecords.list(after, limits.keyRecordsMoveBatchCountMax, end);
    if (found.length === 0 && end !== undefined) return [{ key: end, bytes: nothing }];
    return found.map(({ key, bytes = nothing }) => ({ key, bytes }));
  }

  findReferences(blobs: readonly BlobHash[]) {
    return this.#deps.findReferences(blobs);
  }

  /**
   * Drops notes, except those that `findHeld` names, by `hashKey`, and those that somebody writes meanwhile: he counts on them, as on
   * whatever they lead to.
   */
  async drop(keyRecords: readonly FoundKeyRecord[], findHeld: () => Promise<ReadonlySet<string>>): Promise<void> {
    const unused = new Set(keyRecords.map(({ key }) => hashKey(key)));
    this.#unused.add(unused);
    try {
      for (const key of await findHeld()) unused.delete(key);
      const stale = keyRecords.filter(({ key }) => unused.has(hashKey(key)));
      if (stale.length > 0) await this.#deps.keyRecords.drop(stale, (key) => !unused.has(hashKey(key)));
    } finally {
      this.#unused.delete(unused);
    }
  }

  /** For notes that others have by now. */
  async delete(keys: readonly BlobHash[]): Promise<void> {
    await this.#deps.keyRecords.delete(keys);
  }
}
