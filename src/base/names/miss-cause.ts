// Why the lookup of a cache key has missed. The names are labels of a metric, and values in logs and responses.

import type { ServerLimit } from '../errors.js';

export const missCauses = [
  'never_stored',
  'evicted',
  'output_missing',
  'quota',
  'refused',
  'deleted',
  'unknown',
] as const;
export type MissCause = (typeof missCauses)[number];

/** The setting that has caused a miss, and that an operator can raise. */
export interface MissLimit {
  /** `max_blob_size` is `--max-blob-size`, and `cache_size` is `--cache` or `--max-size`. */
  readonly kind: 'quota' | ServerLimit;
  /** The namespace on which the quota is set. It may end with `*`. */
  readonly namespace?: string | undefined;
  /** Its present value. Undefined if the limit was removed, or if the caller may not see it. */
  readonly bytes?: number | undefined;
}

export const missLimitKinds: readonly MissLimit['kind'][] = ['quota', 'max_blob_size', 'cache_size'];

export type MissCounts = Readonly<Record<MissCause, number>>;

/** Another release may know other causes. */
export function toMissCause(text: string | undefined): MissCause {
  return missCauses.find((cause) => cause === text) ?? 'unknown';
}

export function missCounts(countOf: (cause: MissCause) => number): Record<MissCause, number> {
  return Object.fromEntries(missCauses.map((cause) => [cause, countOf(cause)])) as Record<MissCause, number>;
}

/** Whether so many misses have no known cause that a report should say why. */
export function hasManyUnknown(rows: readonly { readonly misses: number; readonly missCauses: MissCounts }[]): boolean {
  return rows.some(({ misses, missCauses }) => missCauses.unknown > misses / 10);
}

/** Whether the answers about a key fit one that the user has misspelled, or has looked for in the wrong namespace. */
export function mayBeMisnamed(states: readonly { readonly missCause: MissCause | undefined }[]): boolean {
  return states.every(({ missCause }) => missCause !== undefined && !isSpecific(missCause));
}

/** Whether the cause shows that a build has stored the key, or has tried to. */
export function isSpecific(cause: MissCause): boolean {
  return cause !== 'never_stored' && cause !== 'unknown';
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
