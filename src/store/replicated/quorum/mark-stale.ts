// Before anybody is told that a blob is stored, whoever has missed it is noted as behind.

import type { BlobHash } from '../../../base/digest.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { groupAt, missedBy } from './replica-set.js';

export interface NoteMissedDeps {
  readonly map: Pick<ClusterMap, 'placement'>;
  readonly behind: Pick<StaleMarks, 'note'>;
}

export interface Written {
  readonly hash: BlobHash;
  /** The nodes that have it. */
  readonly done: { has(nodeId: string): boolean };
}

/**
 * Answers which of these may be said to be stored. Those may not that other nodes keep by now, most of which have yet to get them.
 */
export async function noteMissed({ map, behind }: NoteMissedDeps, written: readonly Written[]): Promise<boolean[]> {
  let areOnMost: boolean[] = [];
  await behind.note(() => {
    areOnMost = written.map(({ hash, done }) => {
      const { group } = groupAt(map, hash);
      return group.replicas.filter((nodeId) => done.has(nodeId)).length >= majority(group);
    });
    return written.flatMap(({ hash, done }) => missedBy(map, hash, done, 'write'));
  });
  return areOnMost;
}
