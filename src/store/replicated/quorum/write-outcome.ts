// What the answers of a blob's nodes come to: whether there are copies enough, and what the writer is told.

import type { WriteResult } from '../../../base/blob-store.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { isSilence } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority, type PlacementGroup } from '../placement/placement.js';
import type { Copies, Verdict } from './await-quorum.js';

/** Whether so many of the replicas have the blob, or still can have it. */
export function verdictOn({ replicas }: PlacementGroup, needed: number, { done, failed }: Copies<unknown>): Verdict {
  if (replicas.filter((nodeId) => done.has(nodeId)).length >= needed) return 'enough';
  const isHopeless = replicas.filter((nodeId) => !failed.has(nodeId)).length < needed;
  return isHopeless ? 'over' : 'open';
}

export function resultOf(group: PlacementGroup, done: ReadonlyMap<string, WriteResult>): WriteResult {
  const results = group.replicas.flatMap((nodeId) => done.get(nodeId) ?? []);
  const isTrueOfMost = (of: (result: WriteResult) => boolean) => results.filter(of).length >= majority(group);
  return {
    digest: results[0]!.digest,
    existed: isTrueOfMost(({ existed }) => existed),
    durability: isTrueOfMost(({ durability }) => durability === 'disk') ? 'disk' : 'memory',
    copies: results.length,
  };
}

/** The answer to a write that was repeated, and may have found the copies that it had made before, or copies of these. */
export function resultAfter(before: Iterable<WriteResult>, result: WriteResult): WriteResult {
  const results = [...before];
  const wasNew = 2 * results.filter(({ existed }) => !existed).length > results.length;
  return wasNew ? { ...result, existed: false } : result;
}

/** Whether a node has refused because it keeps the blob no longer. Then it is known elsewhere where that lies now. */
export function hasMoved({ failed }: Copies<unknown>): boolean {
  return [...failed.values()].some((error) => errorCode(error) === 'conflict');
}

/** What the nodes agree about is the caller's to know: the bytes are wrong, or the disks are full. */
export function failureOf(failed: ReadonlyMap<string, unknown>, signal: AbortSignal | undefined): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause: signal.reason });
  const failures = [...failed.values()];
  const told = failures.filter((error) => !isSilence(error) && errorCode(error) !== 'canceled');
  const [first] = told;
  if (first instanceof CairnError && told.every((error) => errorCode(error) === first.code)) return first;
  const names = [...failed.keys()].join(', ');
  return new CairnError('replication_failed', `too few copies could be made: ${names} failed`, { cause: failures[0] });
}

/** `count` replicas can take part. `map` tells why the others cannot, where that is known. */
export function tooFew(
  count: number,
  group: PlacementGroup,
  { needed = majority(group), map }: { readonly needed?: number; readonly map?: Pick<ClusterMap, 'absenceOf'> } = {},
): CairnError {
  const causes = map === undefined ? '' : causesIn(group, map);
  if (count === 0) return new CairnError('no_node', `no replica of this blob takes writes${causes}`);
  const replicas = `${count} of the ${group.replicas.length} replicas of this blob`;
  const demand = count >= majority(group) ? `${needed} were asked for` : `a quorum is ${majority(group)}`;
  return new CairnError('too_few_replicas', `only ${replicas} can take part, and ${demand}${causes}`);
}

function causesIn(group: PlacementGroup, map: Pick<ClusterMap, 'absenceOf'>): string {
  const absent = group.replicas.flatMap((nodeId) => {
    const absence = map.absenceOf(nodeId);
    return absence === undefined ? [] : [{ nodeId, absence }];
  });
  if (absent.length === 0) return '';
  const causes = `: ${absent.map(({ nodeId, absence }) => `${nodeId} is ${absence}`).join(', ')}`;
  const paused = absent.find(({ absence }) => absence === 'in maintenance');
  if (paused !== undefined) return `${causes}. \`cairn cluster maintenance ${paused.nodeId} off\` ends that`;
  const offline = absent.find(({ absence }) => absence === 'offline');
  if (offline !== undefined) {
    return `${causes}. Start ${offline.nodeId}, or run \`cairn cluster replace ${offline.nodeId}\` if it is lost for good`;
  }
  return `${causes}. If this lasts, \`cairn cluster accept-loss\` says what is lost`;
}
