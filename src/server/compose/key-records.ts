// Puts together the notes of a cluster, as `compose-copies.ts` does with its blobs.

import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { hashKey } from '../../base/digest.js';
import type { OwnNotes } from '../../base/key-record-store.js';
import { isLater } from '../../names/reference/reference.js';
import { ReferencedBlobs } from '../../names/reference/referenced-blobs.js';
import type { NamingNote } from '../../names/reference/stale-key-records.js';
import type { NodeNotes } from '../../store/replicated/key-records/node-key-records.js';
import { GroupNotes } from '../../store/replicated/key-records/partition-key-records.js';
import { OwnNodeNotes } from '../../store/replicated/key-records/replica-key-records.js';
import { ReplicatedNotes } from '../../store/replicated/key-records/replicated-key-records.js';
import { type ClusterMap, refuseWhenCutOff } from '../../store/replicated/placement/cluster-map.js';
import type { BehindRows } from '../../store/replicated/placement/stale-marks.js';
import { NodeStores } from '../../store/replicated/quorum/node-stores.js';

export interface ClusterNotesDeps {
  /** This node's. */
  readonly notes: OwnNotes;
  readonly map: ClusterMap;
  readonly behind: BehindRows;
  /** The blobs of the whole cluster. */
  readonly blobs: Pick<BlobStore, 'stat'>;
  readonly clock: Clock;
  /** `unavailable` for a node that is not known. */
  nodeOf(nodeId: string): NodeNotes;
}

export interface ClusterNotes {
  /** As all nodes use them. */
  readonly own: OwnNodeNotes;
  readonly replicated: ReplicatedNotes;
  readonly groups: GroupNotes;
  /** As `StaleNotesParts.dropStale`, for this node's. */
  dropStale(notes: readonly NamingNote[]): Promise<void>;
}

export function composeNotes({ notes, map, behind, blobs, clock, nodeOf }: ClusterNotesDeps): ClusterNotes {
  const referenced = new ReferencedBlobs(notes);
  const own = new OwnNodeNotes({ ...{ notes, map, clock, isLater }, findReferences: (some) => referenced.find(some) });
  const nodes = new NodeStores<NodeNotes>({ of: (nodeId) => (nodeId === map.self ? own : nodeOf(nodeId)), clock });
  const written = notes.written.bind(notes);
  const replicated = new ReplicatedNotes({ map, nodes, behind, clock, isLater, written });
  return {
    own,
    replicated,
    groups: new GroupNotes({ map, own, nodes, replicated }),
    dropStale: (found) =>
      own.drop(found, async () => {
        const whole = found.flatMap(({ key, blob }) => (blob === undefined ? [] : [{ key, blob }]));
        const stats = await blobs.stat(whole.map(({ blob }) => blob));
        // They may have moved to nodes that this one has not heard of.
        refuseWhenCutOff(map);
        return new Set(whole.flatMap(({ key }, at) => (stats[at] === undefined ? [] : [hashKey(key)])));
      }),
  };
}
