// Why the lookup of a cache key has missed. The names are labels of a metric, and values in logs and responses.

export const missCauses = ['never_stored', 'evicted', 'output_missing', 'quota', 'deleted', 'unknown'] as const;
export type MissCause = (typeof missCauses)[number];

export type MissCounts = Readonly<Record<MissCause, number>>;

/** Another release may know other causes. */
export function toMissCause(text: string | undefined): MissCause {
  return missCauses.find((cause) => cause === text) ?? 'unknown';
}

export function missCounts(countOf: (cause: MissCause) => number): Record<MissCause, number> {
  return Object.fromEntries(missCauses.map((cause) => [cause, countOf(cause)])) as Record<MissCause, number>;
}

/**
 * The fractions of the misses that a larger cache, or a larger quota, could have avoided. Undefined without misses. A
 * missing output counts as eviction, since a cache evicts the outputs of a result one by one.
 */
export function missShares(counts: MissCounts): { readonly eviction: number; readonly quota: number } | undefined {
  const total = missCauses.reduce((sum, cause) => sum + counts[cause], 0);
  if (total === 0) return undefined;
  return { eviction: (counts.evicted + counts.output_missing) / total, quota: counts.quota / total };
}
