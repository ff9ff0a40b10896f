// What a sync left out of a tree. It is stored beside the tree, so that it does not change the digest.

import { protocolLimits } from '../limits/protocol.js';

export interface TreeOmissions {
  /** Exclude patterns, as in a .gitignore file at the root of the tree. */
  readonly patterns: readonly string[];
  /** Further paths that were left out, with everything below them. U+FFFD replaces bytes that are not UTF-8. */
  readonly paths: readonly string[];
  /** The sync could not store an entry that it did not exclude. */
  readonly incomplete: boolean;
}

/** Covers the framing of a string, and bounds the number of empty ones. */
const overheadBytes = 4;

/** A plain copy, to be spread into a version. It has no property if nothing was left out. */
export function omissionsProperty(given: TreeOmissions | undefined): { omissions?: ReturnType<typeof copyOmissions> } {
  return given !== undefined && (given.incomplete || countOf(given) > 0) ? { omissions: copyOmissions(given) } : {};
}

export function copyOmissions({ patterns, paths, incomplete }: TreeOmissions) {
  return { patterns: [...patterns], paths: [...paths], incomplete };
}

/** Drops the paths, and then the patterns, that exceed the limit of a version. */
export function truncateOmissions({ patterns, paths, incomplete }: TreeOmissions): TreeOmissions {
  const encoder = new TextEncoder();
  let bytes = 0;
  const fits = (text: string) => {
    bytes += encoder.encode(text).length + overheadBytes;
    return bytes <= protocolLimits.treeOmissionsBytesMax;
  };
  return { patterns: patterns.filter(fits), paths: paths.filter(fits), incomplete };
}

export function omissionsFit(omissions: TreeOmissions): boolean {
  return countOf(truncateOmissions(omissions)) === countOf(omissions);
}

/** Combines two syncs of the same tree. Returns only the later one if both do not fit. */
export function mergeOmissions(earlier: TreeOmissions | undefined, later: TreeOmissions): TreeOmissions {
  const union = (key: 'patterns' | 'paths') => {
    const repeated = new Set(later[key]);
    return [...(earlier?.[key] ?? []).filter((text) => !repeated.has(text)), ...later[key]];
  };
  const merged = { patterns: union('patterns'), paths: union('paths'), incomplete: later.incomplete };
  return omissionsFit(merged) ? merged : later;
}

/** Whether `stored` has every pattern and path of `wanted`, and agrees on `incomplete`. */
export function coversOmissions(stored: TreeOmissions | undefined, wanted: TreeOmissions): boolean {
  const covers = (key: 'patterns' | 'paths') => {
    const present = new Set(stored?.[key]);
    return wanted[key].every((text) => present.has(text));
  };
  return (stored?.incomplete ?? false) === wanted.incomplete && covers('patterns') && covers('paths');
}

function countOf({ patterns, paths }: TreeOmissions): number {
  return patterns.length + paths.length;
}
