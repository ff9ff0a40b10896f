// What a sync left out of a tree. It is stored beside the tree, so that it does not change the digest.

import { protocolLimits } from '../limits/protocol.js';

export interface TreeOmissions {
  /** Exclude patterns, as in a .gitignore file at the root of the tree. */
  readonly patterns: readonly string[];
  /** Further paths that were left out, with everything below them. U+FFFD replaces bytes that are not UTF-8. */
  readonly paths: readonly string[];
  /** The sync could not store an entry that it did not exclude, or could not store it intact. */
  readonly incomplete: boolean;
  /** Files of the tree that a program rewrote while the sync read them, so that each may mix two states. */
  readonly changedPaths?: readonly string[] | undefined;
  /** Those of `paths` that the sync could not read, and of which the tree has no earlier content. */
  readonly unreadPaths?: readonly string[] | undefined;
}

/** Covers the framing of a string, and bounds the number of empty ones. */
const overheadBytes = 4;

/** A plain copy, to be spread into a version. It has no property if nothing was left out. */
export function omissionsProperty(given: TreeOmissions | undefined): { omissions?: ReturnType<typeof copyOmissions> } {
  return given !== undefined && (given.incomplete || countOf(given) > 0) ? { omissions: copyOmissions(given) } : {};
}

export function copyOmissions({ patterns, paths, incomplete, changedPaths = [], unreadPaths = [] }: TreeOmissions) {
  return {
    patterns: [...patterns],
    paths: [...paths],
    incomplete: incomplete || changedPaths.length + unreadPaths.length > 0,
    ...(changedPaths.length > 0 && { changedPaths: [...changedPaths] }),
    ...(unreadPaths.length > 0 && { unreadPaths: [...unreadPaths] }),
  };
}

/** What the sync's caller chose to leave out. The paths of an incomplete version are those that the sync could not store. */
export function exclusionsOf({
  patterns,
  paths,
  incomplete,
}: TreeOmissions): Pick<TreeOmissions, 'patterns' | 'paths'> {
  return { patterns, paths: incomplete ? [] : paths };
}

/** As a path of an incomplete version, it stands for skipped paths that did not fit. */
export const anyPath = '';

/** Drops the paths, and then the patterns, that exceed the limit of a version. The changed and the unread paths have their own. */
export function truncateOmissions({
  patterns,
  paths,
  incomplete,
  changedPaths,
  unreadPaths,
}: TreeOmissions): TreeOmissions {
  const dropsSkipped = incomplete && paths.length > 0 && ![...patterns, ...paths].every(withinLimit());
  const fits = withinLimit();
  const marks = dropsSkipped ? [anyPath].filter(fits) : [];
  return {
    patterns: patterns.filter(fits),
    paths: [...paths.filter(fits), ...marks],
    incomplete,
    changedPaths: changedPaths?.filter(withinLimit()),
    unreadPaths:
      unreadPaths?.every(withinLimit()) === false ? [anyPath, ...unreadPaths].filter(withinLimit()) : unreadPaths,
  };
}

function withinLimit(): (text: string) => boolean {
  const encoder = new TextEncoder();
  let bytes = 0;
  return (text) => {
    bytes += encoder.encode(text).length + overheadBytes;
    return bytes <= protocolLimits.treeOmissionsBytesMax;
  };
}

export function omissionsFit({ patterns, paths, changedPaths = [], unreadPaths = [] }: TreeOmissions): boolean {
  return [[...patterns, ...paths], changedPaths, unreadPaths].every((list) => list.every(withinLimit()));
}

/** Combines two syncs of the same tree. Returns only the later one if both do not fit. */
export function mergeOmissions(earlier: TreeOmissions | undefined, later: TreeOmissions): TreeOmissions {
  const union = (key: 'patterns' | 'paths') => {
    const repeated = new Set(later[key]);
    return [...(earlier?.[key] ?? []).filter((text) => !repeated.has(text)), ...later[key]];
  };
  const merged = {
    ...later,
    patterns: union('patterns'),
    paths: union('paths').filter((path) => later.incomplete || path !== anyPath),
  };
  return omissionsFit(merged) ? merged : later;
}

/** Whether `stored` has every pattern and path of `wanted`, agrees on `incomplete`, and has no other unread path. */
export function coversOmissions(stored: TreeOmissions | undefined, wanted: TreeOmissions): boolean {
  const covers = (key: 'patterns' | 'paths') => {
    const present = new Set(stored?.[key]);
    return wanted[key].every((text) => present.has(text));
  };
  const isStale = !new Set(stored?.unreadPaths).isSubsetOf(new Set(wanted.unreadPaths));
  return !isStale && (stored?.incomplete ?? false) === wanted.incomplete && covers('patterns') && covers('paths');
}

/** Whether a path that the tree lacks may have existed, so that a reader must not take it for absent. */
export function mayBeSkipped(omissions: TreeOmissions | undefined, path: string): boolean {
  if (!omissions?.incomplete) return false;
  return omissions.paths.some((skipped) => `${path}/`.startsWith(`${skipped}/`)) || mayBeTruncated(omissions);
}

/**
 * The unread paths that a read of all paths with one of the prefixes would omit. To select one file or directory, end its path
 * with a slash.
 */
export function unreadWithin(omissions: TreeOmissions | undefined, prefixes: readonly string[]): string[] {
  const covers = (folder: string) => prefixes.some((prefix) => folder.startsWith(prefix) || prefix.startsWith(folder));
  return (omissions?.unreadPaths ?? []).filter((path) => path === anyPath || covers(`${path}/`));
}

/** A client before 0.11.0 leaves no mark. Its record has probably dropped paths if the longest would not fit again. */
export function mayBeTruncated({ patterns, paths }: TreeOmissions): boolean {
  const longest = paths.reduce((found, path) => (path.length > found.length ? path : found), '');
  return paths.includes(anyPath) || ![...patterns, ...paths, longest].every(withinLimit());
}

function countOf({ patterns, paths, changedPaths = [], unreadPaths = [] }: TreeOmissions): number {
  return patterns.length + paths.length + changedPaths.length + unreadPaths.length;
}
