// The entries of a directory tree, and the validation of a single entry; tree-order.ts has the rules between entries.
// Paths are relative to the root and separated by slashes. A non-empty directory has no entry: the paths under it imply
// it.

import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';

/** Longest name in a tree, as on Linux file systems. */
const treeNameBytesMax = 255;
/** Characters of a path in an error message. */
const treeMessagePathCharactersMax = 512;

export interface FileItem {
  readonly kind: 'file';
  readonly path: string;
  readonly digest: Digest;
  readonly executable: boolean;
  readonly readonly: boolean;
  /** Modification time in Unix milliseconds, normalized by `toTreeTime`. Absent if the tree does not record times. */
  readonly modifiedAt?: number | undefined;
}

export interface SymlinkItem {
  readonly kind: 'symlink';
  readonly path: string;
  /** Relative to the directory that contains the link. */
  readonly target: string;
}

export interface EmptyDirectoryItem {
  readonly kind: 'directory';
  readonly path: string;
}

export type TreeItem = FileItem | SymlinkItem | EmptyDirectoryItem;

/** Orders paths by their UTF-8 bytes: negative, zero or positive. */
export function comparePaths(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const left = a.charCodeAt(i);
    const right = b.charCodeAt(i);
    if (left !== right) return utf8Rank(left) - utf8Rank(right);
  }
  return a.length - b.length;
}

export function isAtOrBelowPath(path: string, top: string): boolean {
  return path === top || (path.startsWith(top) && path[top.length] === '/');
}

/** Nearest first. */
export function ancestorsOf(path: string): string[] {
  const found: string[] = [];
  for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) found.push(path.slice(0, end));
  return found;
}

/** In UTF-16, characters above U+FFFF are surrogates and sort before U+E000. In UTF-8 they sort last. */
function utf8Rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x10000 : unit;
}

/** Throws `invalid_argument`, naming the violated rule, if the entry is invalid in any tree. */
export function checkItem(item: TreeItem): void {
  checkPath(item.path);
  if (item.kind === 'symlink') checkTarget(item.path, item.target);
  else if (item.kind === 'file') checkTime(item);
}

/** The range of file times in a tree, in Unix milliseconds. It is the range of ext4: 1901 to 2446. */
export const fileTimes = { first: (1 - 2 ** 31) * 1000, last: (2 ** 34 - 2 ** 31 - 1) * 1000 } as const;

/** Rounds a time down to a millisecond, also before 1970, and clamps it to `fileTimes`. */
export function toTreeTime(milliseconds: number): number {
  return Math.min(Math.max(Math.floor(milliseconds), fileTimes.first), fileTimes.last);
}

function checkTime({ path, modifiedAt }: FileItem): void {
  if (modifiedAt === undefined || modifiedAt === toTreeTime(modifiedAt)) return;
  throw refused(`the time of ${quote(path)} must be a whole millisecond in the years 1901 to 2446`);
}

/** Matches a leading, trailing or double slash, or a `.` or `..` component. */
const oddComponent = /(?:^|\/)\.{0,2}(?:\/|$)/;

/** Throws `invalid_argument`, naming the violated rule, if the path is not allowed in a tree. */
export function checkPath(path: string): void {
  if (path === '') throw refused('a path is empty');
  if (!path.isWellFormed()) throw refused(`path ${quote(path)} is not UTF-8`);
  if (path.includes('\0')) throw refused(`path ${quote(path)} contains a NUL`);
  if (oddComponent.test(path)) throw refused(`path ${quote(path)} ${oddity(path)}`);
  if (isLonger(path, protocolLimits.treePathBytesMax)) {
    throw refused(`path ${quote(path)} is longer than ${protocolLimits.treePathBytesMax} bytes`);
  }
  if (isLonger(path, treeNameBytesMax)) checkNames(path);
}

function oddity(path: string): string {
  if (path.startsWith('/')) return 'is absolute';
  const components = path.split('/');
  if (components.includes('..')) return "contains '..'";
  if (components.includes('.')) return "contains '.'";
  return path.endsWith('/') ? 'ends with a slash' : 'has two slashes in a row';
}

function checkNames(path: string): void {
  for (const name of path.split('/')) {
    if (isLonger(name, treeNameBytesMax)) {
      throw refused(`path ${quote(path)} has a name longer than ${treeNameBytesMax} bytes: ${quote(name)}`);
    }
  }
}

/**
 * A target may use `..` only as leading components, and not to go above the root. `..` after a name is rejected even if
 * it seems to stay inside, since that name may itself be a link. No entry can be under a link, so a link's parent is
 * always a real directory. Hence no chain of valid links can escape the tree.
 */
function checkTarget(path: string, target: string): void {
  const link = `the target of link ${quote(path)}`;
  if (target === '') throw refused(`${link} is empty`);
  const named = `${link}, ${quote(target)},`;
  if (!target.isWellFormed()) throw refused(`${named} is not UTF-8`);
  if (target.includes('\0')) throw refused(`${named} contains a NUL`);
  if (target.startsWith('/')) throw refused(`${named} is absolute`);
  if (isLonger(target, protocolLimits.treePathBytesMax)) {
    throw refused(`${named} is longer than ${protocolLimits.treePathBytesMax} bytes`);
  }
  let depth = path.split('/').length - 1;
  let hasName = false;
  for (const component of target.split('/')) {
    if (component === '' || component === '.') continue;
    if (component !== '..') hasName = true;
    else if (hasName) throw refused(`${named} has '..' after a name`);
    else if (--depth < 0) throw refused(`${named} leads out of the tree`);
  }
}

/** Whether the text has more than `bytes` bytes in UTF-8. */
function isLonger(text: string, bytes: number): boolean {
  if (text.length * 3 <= bytes) return false;
  return text.length > bytes || new TextEncoder().encode(text).length > bytes;
}

/** Quotes text as JSON, so that a terminal interprets nothing in it, and truncates it if it is long. */
function quote(text: string): string {
  const most = treeMessagePathCharactersMax;
  return text.length <= most ? JSON.stringify(text) : `${JSON.stringify(text.slice(0, most))}…`;
}

function refused(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
