// What the answers of a blob's nodes come to: whether there are copies enough, and what the writer is told.

import type { WriteResult } from '../base/blob-store.js';
import { CairnError, errorCode } from '../base/errors.js';
import type { Copies, Verdict } from './gather-copies.js';
import { isSilence } from './node-stores.js';
import { majority, type PlacementGroup } from './placement.js';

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

export function tooFew(count: number, group: PlacementGroup, needed = majority(group)): CairnError {
  if (count === 0) return new CairnError('no_node', 'no node that keeps this blob takes writes');
  const isMajority = count >= majority(group);
  return new CairnError(
    'too_few_replicas',
    `${count} of the ${group.replicas.length} nodes that keep this blob can be reached, ` +
      (isMajority ? `and ${needed} copies were asked for` : 'which is no majority'),
  );
}
