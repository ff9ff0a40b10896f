// Walks a tree and a directory side by side, in tree order. That order is depth-first, so only the ancestors of the
// current entry are held open. A directory is listed on entry; its extra entries are yielded on exit.

import { CairnError } from '../../base/errors.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { foldName } from './case-folding.js';
import type { EntryKind, EntryName, SafeDirectory } from './safe-directory.js';

/** Directories that a checkout keeps open, besides the ancestors of the current one. */
export const openDirectoriesCountMax = 512;

/** A tree entry and its location. The receiver must release `directory`. */
export interface Place {
  readonly item: TreeItem;
  /** The item's position among those that are walked. */
  readonly index: number;
  readonly name: string;
  /** The parent directory, or the directory itself for an empty one; undefined if it could not be entered. */
  readonly directory: SafeDirectory | undefined;
  /** Type of the existing entry with this name. */
  readonly existing: EntryKind | undefined;
}

/** An existing entry that is not in the tree. The receiver must release `directory`. */
export interface Extra {
  readonly directory: SafeDirectory;
  readonly name: EntryName;
  readonly path: string;
  readonly kind: EntryKind;
}

export type Step =
  | { readonly place: Place }
  | { readonly extra: Extra }
  /** Too many directories are open: the receiver must finish all earlier steps and release theirs before it continues. */
  | 'pause';

export interface WalkDeps {
  /** Undefined if the directory does not exist; every entry is then missing. */
  readonly root: SafeDirectory | undefined;
  /** Whether the file system is case-insensitive. */
  readonly foldsCase: boolean;
  /** Opens or creates a directory of the tree. On failure, reports the error itself and returns undefined. */
  enter(
    parent: SafeDirectory,
    name: string,
    path: string,
    existing: EntryKind | undefined,
  ): Promise<SafeDirectory | undefined> | SafeDirectory | undefined;
  /** Called when a case-insensitive file system has the path's name in another spelling. */
  respell(path: string, spelling: string): void;
  /** Called for an entry whose name collides with an earlier one on this file system. Its subtree is skipped. */
  fail(path: string, error: CairnError): void;
}

/** A directory on the walk's stack. `directory` is undefined if it could not be entered. */
interface Level {
  /** Prefix of all paths below it: empty, or ending in a slash. */
  readonly prefix: string;
  readonly directory: SafeDirectory | undefined;
  /** Existing entries that have not been matched with the tree yet. */
  readonly known: Map<string, EntryKind>;
  readonly odd: readonly Buffer[];
  /** If case is folded: the tree's names seen so far (`met`) and the existing names (`spellings`), by folded name. */
  readonly met: Map<string, string>;
  readonly spellings: ReadonlyMap<string, string>;
}

export async function* walkBeside(
  items: Iterable<TreeItem> | AsyncIterable<TreeItem>,
  deps: WalkDeps,
): AsyncGenerator<Step> {
  const hasTooManyOpen = () => (deps.root?.openCount ?? 0) >= openDirectoriesCountMax;
  const levels = [openLevel('', deps.root?.retain(), deps.foldsCase)];
  let index = -1;
  for await (const item of items) {
    index++;
    let level = levels.at(-1)!;
    for (; !item.path.startsWith(level.prefix); level = levels.at(-1)!) yield* leave(levels.pop()!);
    let slash = item.path.indexOf('/', level.prefix.length);
    for (; slash >= 0; slash = item.path.indexOf('/', level.prefix.length)) {
      if (hasTooManyOpen()) yield 'pause';
      level = (await enter(level, item.path.slice(level.prefix.length, slash), deps)).level;
      levels.push(level);
    }
    const name = item.path.slice(level.prefix.length);
    if (item.kind === 'directory') {
      if (hasTooManyOpen()) yield 'pause';
      const { level: inside, existing } = await enter(level, name, deps);
      levels.push(inside);
      yield { place: { item, index, name, directory: inside.directory?.retain(), existing } };
    } else {
      const existing = claim(level, name, deps);
      const directory = existing === 'clash' ? undefined : level.directory?.retain();
      yield { place: { item, index, name, directory, existing: existing === 'clash' ? undefined : existing } };
    }
  }
  while (levels.length > 0) yield* leave(levels.pop()!);
}

function openLevel(prefix: string, directory: SafeDirectory | undefined, foldsCase: boolean): Level {
  const { known, odd } = directory?.list() ?? { known: new Map<string, EntryKind>(), odd: [] };
  const spellings = new Map(foldsCase ? [...known.keys()].map((name) => [foldName(name), name]) : []);
  return { prefix, directory, known, odd, met: new Map(), spellings };
}

async function enter(
  parent: Level,
  name: string,
  deps: WalkDeps,
): Promise<{ level: Level; existing: EntryKind | undefined }> {
  const path = parent.prefix + name;
  const existing = claim(parent, name, deps);
  if (existing === 'clash' || parent.directory === undefined) {
    return { level: openLevel(`${path}/`, undefined, deps.foldsCase), existing: undefined };
  }
  const directory = await deps.enter(parent.directory, name, path, existing);
  return { level: openLevel(`${path}/`, directory, deps.foldsCase), existing };
}

/** Marks a name as matched and returns the existing entry's type, or `clash` if it collides with an earlier name. */
function claim(level: Level, name: string, { foldsCase, respell, fail }: WalkDeps): EntryKind | 'clash' | undefined {
  if (foldsCase && level.directory !== undefined) {
    const folded = foldName(name);
    const other = level.met.get(folded);
    if (other !== undefined) {
      const message = `collides with ${JSON.stringify(level.prefix + other)} on this case-insensitive file system`;
      fail(level.prefix + name, new CairnError('conflict', `${JSON.stringify(level.prefix + name)} ${message}`));
      return 'clash';
    }
    level.met.set(folded, name);
    const spelling = level.spellings.get(folded);
    if (spelling !== undefined && spelling !== name) {
      respell(level.prefix + name, spelling);
      const existing = level.known.get(spelling);
      level.known.delete(spelling);
      return existing;
    }
  }
  const existing = level.known.get(name);
  level.known.delete(name);
  return existing;
}

function* leave({ prefix, directory, known, odd }: Level): Generator<Step> {
  if (directory === undefined) return;
  for (const [name, kind] of known) {
    yield { extra: { directory: directory.retain(), name, path: prefix + name, kind } };
  }
  for (const name of odd) {
    const path = `${prefix}${name.toString('latin1')}`;
    yield { extra: { directory: directory.retain(), name, path, kind: 'other' } };
  }
  directory.release();
}

/** The entries of a directory, which stays open until the iteration ends. The receiver releases nothing. */
export function* childrenOf({ directory: parent, name, path }: Extra, byForce: boolean): Generator<Extra> {
  const directory = byForce ? parent.openChildByForce(name) : parent.openChild(name);
  try {
    const { known, odd } = directory.list();
    for (const [child, kind] of known) yield { directory, name: child, path: `${path}/${child}`, kind };
    for (const child of odd) yield { directory, name: child, path: `${path}/${child}`, kind: 'other' };
  } finally {
    directory.release();
  }
}
