// Finds out whether blobs are there. Readers see a blob wherever it is; for callers who rely on the answer it is present when a majority
// of its replicas has it. A blob is absent only if no majority can be hidden among the nodes that did not answer.

import type { BlobStat, StatOptions } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, emptyDigest, formatHash, hashesEqual, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { ReplicaStore } from '../../../base/replica-store.js';
import { isSilence } from '../peers/node-stores.js';
import { refuseWhenCutOff } from '../placement/cluster-map.js';
import { copiesNeeded, type PlacementGroup, partitionOf } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { noteMissed, type Written } from '../quorum/mark-stale.js';
import { type Answers, askAbout } from '../quorum/query-replicas.js';
import {
  canHide,
  enoughWithout,
  type GroupNodesDeps,
  groupAt,
  type HidingPlaces,
  missedBy,
  type ReadingOrder,
  readingOrderOf,
} from '../quorum/replica-set.js';
import { findDeleted, isStaleCopy, type StaleCopiesDeps } from './hide-deleted.js';

export interface FindCopiesDeps extends GroupNodesDeps {
  readonly behind: Pick<StaleMarks, 'note'>;
  readonly clock: Clock;
}

/** For readers. `unavailable` when nodes that may have one of the blobs do not answer. */
export async function findAnywhere(
  deps: FindCopiesDeps & StaleCopiesDeps,
  hashes: readonly BlobHash[],
): Promise<(BlobStat | undefined)[]> {
  const { placement, self } = deps.map;
  const map = {
    placement,
    isBehind: (nodeId: string, group: number) => deps.map.isBehind(nodeId, group),
    get withOldBlobs() {
      return deps.map.withOldBlobs;
    },
  };
  // Who is away may change meanwhile.
  const orders = new Map<number, ReadingOrder>();
  for (const hash of hashes) {
    const group = partitionOf(placement, hash);
    if (!orders.has(group)) orders.set(group, readingOrderOf(deps, group));
  }
  const awayOf = (index: number) => orders.get(partitionOf(placement, hashes[index]!))!.away;
  const stats: (BlobStat | undefined)[] = hashes.map(() => undefined);
  /** Indexes of the blobs that are not found yet, with the nodes that were asked and have not answered. */
  const left = new Map<number, readonly string[]>(hashes.map((_, index) => [index, []]));
  const onStaleNodes: BlobHash[] = [];
  for (const round of ['nearest', 'others', 'away'] as const) {
    const mayBeHidden = (index: number, silent: Iterable<string>) => {
      const notAsked = round === 'away' ? [] : awayOf(index);
      return canHideBlob(map, hashes[index]!, [...left.get(index)!, ...silent, ...notAsked]);
    };
    const asked = [...left.keys()].filter((index) => round !== 'away' || mayBeHidden(index, awayOf(index)));
    if (asked.length === 0) break;
    const answers = await askAbout(
      { ...deps, map },
      asked.map((index) => hashes[index]!),
      (group) => orders.get(group)![round],
      (store, some) => store.stat(some),
      ({ given, silent }, at) => {
        if (given.some((stat) => stat !== undefined)) return 'over';
        const isOpen = round === 'nearest' ? silent.has(self) : mayBeHidden(asked[at]!, silent);
        return isOpen ? 'open' : 'enough';
      },
    );
    for (const [at, answer] of answers.entries()) {
      const { given, silent } = answer;
      const index = asked[at]!;
      const hash = hashes[index]!;
      const isTrusted = (nodeId: string, i: number) => given[i] !== undefined && !isStaleCopy(deps, { hash, nodeId });
      stats[index] = given.find((stat) => stat !== undefined);
      if (stats[index] === undefined) left.set(index, [...left.get(index)!, ...silent]);
      else left.delete(index);
      if (stats[index] !== undefined && !answer.givers.some(isTrusted)) onStaleNodes.push(hash);
    }
  }
  for (const [index, silent] of left) refuseToGuess(map, hashes[index]!, silent);
  if (onStaleNodes.length === 0) return stats;
  const deleted = await findDeleted(deps, onStaleNodes);
  return stats.map((stat, index) => (deleted.has(hashKey(hashes[index]!)) ? undefined : stat));
}

/**
 * For callers who rely on the answer. Who lacks one of the blobs is noted as behind before that, since the writer may have been lost, or
 * cut off, before it could do so. An unanswered question costs an upload too many, and never a blob that somebody relies on.
 */
export async function findOnMost(
  deps: FindCopiesDeps,
  hashes: readonly BlobHash[],
  { copiesMin, ...options }: StatOptions,
): Promise<(BlobStat | undefined)[]> {
  const { map } = deps;
  const stats: (BlobStat | undefined)[] = hashes.map(() => undefined);
  const ask = (store: ReplicaStore, some: readonly BlobHash[]) => store.stat(some, { ...options, reliedOn: true });
  // What this node lacks although it missed nothing is on no majority.
  const isKnownHere = (group: number) =>
    map.placement.groups[group]!.replicas.includes(map.self) && !map.isBehind(map.self, group);
  const here = await askAbout(deps, hashes, (group) => (isKnownHere(group) ? [map.self] : []), ask);
  const left = hashes.flatMap((_, index) => (here[index]!.given.length === 0 || here[index]!.given[0] ? [index] : []));
  // By name: this node may have fallen behind since, and then is asked twice.
  const holdersAt = (at: number, answers: Answers<BlobStat | undefined>): ReadonlySet<string> =>
    new Set([...holdersIn(here[left[at]!]!), ...holdersIn(answers)]);
  const groupOfLeft = (at: number) => groupAt(map, hashes[left[at]!]!).group;
  const others = await askAbout(
    deps,
    left.map((index) => hashes[index]!),
    (group) => {
      const { replicas, joining } = map.placement.groups[group]!;
      const isAsked = (nodeId: string) => !(nodeId === map.self && isKnownHere(group)) && map.isUp(nodeId);
      return [...replicas, ...joining].filter(isAsked);
    },
    ask,
    (answers, at) => {
      const group = groupOfLeft(at);
      const needed = copiesNeeded(group, { copiesMin });
      const count = countIn(group, holdersAt(at, answers));
      const isOpen = count < needed && count + countIn(group, answers.silent) >= needed;
      return isOpen ? 'open' : enoughWithout(deps, answers.silent);
    },
  );
  const found = others.flatMap((answers, at) => {
    const group = groupOfLeft(at);
    const holders = holdersAt(at, answers);
    if (countIn(group, holders) < copiesNeeded(group, { copiesMin })) return [];
    const index = left[at]!;
    return { index, holders, stat: [...here[index]!.given, ...answers.given].find((stat) => stat !== undefined) };
  });
  // Every store has the empty blob.
  const isEmpty = ({ stat }: (typeof found)[number]) => stat?.size === 0;
  const held = found.filter((each) => !isEmpty(each));
  const verdicts = await noteUnlessCutOff(
    deps,
    held.map(({ index, holders }) => ({ hash: hashes[index]!, done: holders })),
  );
  const reliable = [...found.filter(isEmpty), ...held.filter((_, at) => verdicts[at] === true)];
  for (const { index, stat } of reliable) stats[index] = stat;
  const moved = held.filter((_, at) => verdicts[at] === 'moved').map(({ index }) => index);
  if (moved.length === 0) return stats;
  const some = moved.map((index) => hashes[index]!);
  for (const [at, stat] of (await findOnMost(deps, some, { copiesMin, ...options })).entries())
    stats[moved[at]!] = stat;
  return stats;
}

function holdersIn({ given, givers }: Answers<BlobStat | undefined>): string[] {
  return givers.filter((_, i) => given[i] !== undefined);
}

function countIn({ replicas }: PlacementGroup, nodeIds: ReadonlySet<string>): number {
  return replicas.filter((nodeId) => nodeIds.has(nodeId)).length;
}

/**
 * Whether each of these may be relied on: when the metadata cannot be reached, only what nobody has missed. `moved` if other nodes have come
 * to keep it since these were asked.
 */
async function noteUnlessCutOff(deps: FindCopiesDeps, held: readonly Written[]): Promise<(boolean | 'moved')[]> {
  const { map } = deps;
  const isEverywhere = ({ hash, done }: Written) => missedBy(map, hash, done, 'write').length === 0;
  try {
    if (!held.every(isEverywhere)) refuseWhenCutOff(map);
    return (await noteMissed(deps, held)).map((isOnMost) => isOnMost || 'moved');
  } catch (error) {
    if (!isSilence(error)) throw error;
    return held.map(isEverywhere);
  }
}

/** Fails if a blob that nobody has could be on a majority of the nodes that did not answer. */
export function refuseToGuess(map: HidingPlaces, hash: BlobHash, silent: readonly string[]): void {
  if (!canHideBlob(map, hash, silent)) return;
  throw new CairnError('unavailable', `${silent.join(', ')} cannot be asked for ${formatHash(hash)}`);
}

export function canHideBlob(map: HidingPlaces, hash: BlobHash, silent: readonly string[]): boolean {
  return canHide(map, partitionOf(map.placement, hash), silent) && !hashesEqual(hash, emptyDigest.hash);
}
