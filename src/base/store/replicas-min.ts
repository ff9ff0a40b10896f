// A caller may require more replicas than a quorum, but not more than the replication factor.

import { CairnError } from '../errors.js';

/** Throws `failed_precondition` if `copiesMin` exceeds the replication factor. */
export function refuseMoreReplicas(
  replicasCount: number,
  { copiesMin = 1 }: { readonly copiesMin?: number | undefined },
): void {
  if (copiesMin <= replicasCount) return;
  const message = `${copiesMin} replicas were requested, but the replication factor is ${replicasCount}`;
  throw new CairnError('failed_precondition', message);
}
