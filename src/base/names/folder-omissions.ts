// The omissions of a version that differs from the one before in one folder.

import { protocolLimits } from '../limits/protocol.js';
import { anyPath, mayBeTruncated, omissionsFit, type TreeOmissions, truncateOmissions } from './tree-omissions.js';

/** The patterns of daily folders add up. They must leave room for skipped paths, which readers need more. */
const patternsCharactersMax = protocolLimits.treeOmissionsBytesMax / 2;

const nothing: TreeOmissions = { patterns: [], paths: [], incomplete: false };

/** Replaces what `whole` records at and below the folder with `own`, which is relative to the folder. */
export function withFolderOmissions(
  whole: TreeOmissions = nothing,
  folder: string,
  own: TreeOmissions = nothing,
): { readonly omissions: TreeOmissions; readonly hasDroppedOmissions: boolean } {
  // `./` means the same as `/`, and tells the folder's patterns from those that a sync of the whole has for it.
  const top = `./${folder.replace(/[\\*?[\]]/g, '\\$&')}/`;
  const isOutside = (path: string) => !`${path}/`.startsWith(`${folder}/`);
  const patterns = whole.patterns.filter((pattern) => !pattern.replace(/^!/, '').startsWith(top));
  const [paths, changedPaths] = [whole.paths.filter(isOutside), whole.changedPaths?.filter(isOutside) ?? []];
  // If the version lists no cause, or may have dropped one, the folder cannot be known to have had them all.
  const hasNoCause = whole.paths.length === 0 && !whole.changedPaths?.length;
  const staysIncomplete =
    whole.incomplete && (paths.length + changedPaths.length > 0 || hasNoCause || mayBeTruncated(whole));
  // A daily job repeats the patterns of the whole, which would soon fill the record.
  const isRepeated = (pattern: string) => isUnanchored(pattern) && patterns.includes(pattern);
  const added = [...own.patterns, ...patterns].some((pattern) => pattern.startsWith('!'))
    ? own.patterns
    : own.patterns.filter((pattern) => !isRepeated(pattern));
  const below = (path: string) => `${folder}/${path}`;
  // The mark for dropped paths cannot be confined to the folder.
  const withOwn = (others: readonly string[], ofFolder: readonly string[]) => [
    ...new Set([...others, ...ofFolder.map((path) => (path === anyPath ? path : below(path)))]),
  ];
  const allPatterns = [...patterns, ...added.map((pattern) => anchored(top, pattern))];
  const hasRoom = added.length === 0 || allPatterns.join('').length <= patternsCharactersMax;
  const wanted = {
    patterns: hasRoom ? allPatterns : patterns,
    paths: withOwn(paths, own.paths),
    incomplete: staysIncomplete || own.incomplete,
    changedPaths: [...changedPaths, ...(own.changedPaths ?? []).map(below)],
    unreadPaths: withOwn(whole.unreadPaths?.filter(isOutside) ?? [], own.unreadPaths ?? []),
  };
  return { omissions: truncateOmissions(wanted), hasDroppedOmissions: !hasRoom || !omissionsFit(wanted) };
}

/** A pattern without a slash before its end matches at any depth. */
function isUnanchored(pattern: string): boolean {
  return !pattern.trimEnd().slice(0, -1).includes('/');
}

function anchored(top: string, pattern: string): string {
  const [, negation, rest] = /^(!?)(.*)$/s.exec(pattern)! as unknown as [string, string, string];
  return negation + top + (isUnanchored(rest) ? `**/${rest}` : rest.replace(/^\.?\/+/, ''));
}
