// Callers may want a blob on more nodes than a store would wait for by itself, but not on more than keep it.

import { CairnError } from './errors.js';

/** `failed_precondition` for a caller who wants more copies than there are nodes that keep a blob. */
export function refuseMoreReplicas(
  replicasCount: number,
  { copiesMin = 1 }: { readonly copiesMin?: number | undefined },
): void {
  if (copiesMin <= replicasCount) return;
  const there = replicasCount === 1 ? 'one copy of each blob is' : `${replicasCount} copies of each blob are`;
  throw new CairnError('failed_precondition', `${there} kept here, and ${copiesMin} were asked for`);
}
