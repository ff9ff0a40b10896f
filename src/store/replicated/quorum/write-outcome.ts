// Counts the write quorum, and turns the replicas' responses into the writer's result or error.

import { CairnError, errorCode } from '../../../base/errors.js';
import type { WriteResult } from '../../../base/store/blob-store.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority, type Partition } from '../placement/placement.js';
import type { Outcomes, Verdict } from './await-quorum.js';

/** `enough` if `needed` replicas have the blob, and `over` if too many have failed for that to happen. */
export function verdictOn({ replicas }: Partition, needed: number, { done, failed }: Outcomes<unknown>): Verdict {
  if (replicas.filter((nodeId) => done.has(nodeId)).length >= needed) return 'enough';
  const isHopeless = replicas.filter((nodeId) => !failed.has(nodeId)).length < needed;
  return isHopeless ? 'over' : 'open';
}

export function resultOf(partition: Partition, done: ReadonlyMap<string, WriteResult>): WriteResult {
  const results = partition.replicas.flatMap((nodeId) => done.get(nodeId) ?? []);
  const isTrueOfMajority = (of: (result: WriteResult) => boolean) => results.filter(of).length >= majority(partition);
  return {
    digest: results[0]!.digest,
    existed: isTrueOfMajority(({ existed }) => existed),
    durability: isTrueOfMajority(({ durability }) => durability === 'disk') ? 'disk' : 'memory',
    copies: results.length,
  };
}

/** The result of a retried write. Corrects `existed`, since the retry may have found the first attempt's replicas. */
export function resultAfter(before: Iterable<WriteResult>, result: WriteResult): WriteResult {
  const results = [...before];
  const wasNew = 2 * results.filter(({ existed }) => !existed).length > results.length;
  return wasNew ? { ...result, existed: false } : result;
}

/** Whether a node refused the blob because it is no longer a replica, which means that there is a newer placement. */
export function hasMoved({ failed }: Outcomes<unknown>): boolean {
  return [...failed.values()].some((error) => errorCode(error) === 'conflict');
}

/** If the responding nodes agree on an error, such as a hash mismatch or a full disk, the writer gets that error. */
export function failureOf(failed: ReadonlyMap<string, unknown>, signal: AbortSignal | undefined): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause: signal.reason });
  const failures = [...failed.values()];
  const reported = failures.filter((error) => !isUnreachable(error) && errorCode(error) !== 'canceled');
  const [first] = reported;
  if (first instanceof CairnError && reported.every((error) => errorCode(error) === first.code)) return first;
  const names = [...failed.keys()].join(', ');
  return new CairnError('replication_failed', `too few replicas were written: ${names} failed`, { cause: failures[0] });
}

/** The error for a partition in which only `count` replicas can take part. `map` supplies the causes. */
export function tooFew(
  count: number,
  partition: Partition,
  {
    needed = majority(partition),
    map,
  }: { readonly needed?: number; readonly map?: Pick<ClusterMap, 'absenceOf'> } = {},
): CairnError {
  const causes = map === undefined ? '' : causesIn(partition, map);
  if (count === 0) return new CairnError('no_node', `no replica of this blob takes writes${causes}`);
  const replicas = `${count} of the ${partition.replicas.length} replicas of this blob`;
  const demand = count >= majority(partition) ? `${needed} were asked for` : `a quorum is ${majority(partition)}`;
  return new CairnError('too_few_replicas', `only ${replicas} can be reached, and ${demand}${causes}`);
}

function causesIn(partition: Partition, map: Pick<ClusterMap, 'absenceOf'>): string {
  const absent = partition.replicas.flatMap((nodeId) => {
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
