// Goes through a tree and a directory side by side, in the tree's order. Entries below one directory follow
// each other in that order, so only the directories on the way to the present entry are held open. A directory
// is listed when it is entered; what lies there and is not in the tree comes when the directory is left.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { foldName } from './case-folding.js';
import { type EntryKind, type EntryName, SafeDirectory } from './safe-directory.js';

/** An entry of the tree, and where it belongs. The receiver must release its directory. */
export interface Place {
  readonly item: TreeItem;
  readonly name: string;
  /** The directory that it lies in, or, for an empty directory, the directory itself; undefined if it could not be entered. */
  readonly directory: SafeDirectory | undefined;
  /** The kind of what has the name there. */
  readonly existing: EntryKind | undefined;
}

/** Something in the directory that the tree does not have. The receiver must release its directory. */
export interface Extra {
  readonly directory: SafeDirectory;
  readonly name: EntryName;
  readonly path: string;
  readonly kind: EntryKind;
}

export type Step =
  | { readonly place: Place }
  | { readonly extra: Extra }
  /** Many directories are open: the receiver must finish all earlier steps and release their directories before it goes on. */
  | 'pause';

export interface WalkDeps {
  /** Undefined if there is no directory: then everything is missing. */
  readonly root: SafeDirectory | undefined;
  /** Whether the file system treats names that differ only in case as one. */
  readonly foldsCase: boolean;
  /** Opens, or makes, a directory of the tree. Returns undefined if that is not possible, and reports it itself. */
  enter(
    parent: SafeDirectory,
    name: string,
    path: string,
    existing: EntryKind | undefined,
  ): Promise<SafeDirectory | undefined> | SafeDirectory | undefined;
  /** Called for a name that exists in another spelling, if the file system treats both as one. */
  respell(directory: SafeDirectory, from: string, to: string): void;
  /** Called for an entry, or a directory with all below it, that this file system cannot tell from another one. */
  fail(path: string, error: CairnError): void;
}

/** A directory that the walk is in; `directory` is undefined if it could not be entered. */
interface Level {
  /** What all paths below it begin with: empty, or ending in a slash. */
  readonly prefix: string;
  readonly directory: SafeDirectory | undefined;
  /** What lies there and has not been met in the tree yet. */
  readonly known: Map<string, EntryKind>;
  readonly odd: readonly Buffer[];
  /** If case is folded: the names met in the tree, and those that lie there, by folded name. */
  readonly met: Map<string, string>;
  readonly spellings: ReadonlyMap<string, string>;
}

export async function* walkBeside(items: AsyncIterable<TreeItem>, deps: WalkDeps): AsyncGenerator<Step> {
  const levels = [openLevel('', deps.root?.retain(), deps.foldsCase)];
  for await (const item of items) {
    let level = levels.at(-1)!;
    for (; !item.path.startsWith(level.prefix); level = levels.at(-1)!) yield* leave(levels.pop()!);
    let slash = item.path.indexOf('/', level.prefix.length);
    for (; slash >= 0; slash = item.path.indexOf('/', level.prefix.length)) {
      if (SafeDirectory.openCount >= limits.openDirectoriesCountMax) yield 'pause';
      level = (await enter(level, item.path.slice(level.prefix.length, slash), deps)).level;
      levels.push(level);
    }
    const name = item.path.slice(level.prefix.length);
    if (item.kind === 'directory') {
      if (SafeDirectory.openCount >= limits.openDirectoriesCountMax) yield 'pause';
      const { level: inside, existing } = await enter(level, name, deps);
      levels.push(inside);
      yield { place: { item, name, directory: inside.directory?.retain(), existing } };
    } else {
      const existing = claim(level, name, deps);
      const directory = existing === 'clash' ? undefined : level.directory?.retain();
      yield { place: { item, name, directory, existing: existing === 'clash' ? undefined : existing } };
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

/** The kind of what has the name, which is thereby met. `clash` if an earlier entry has the same name to the file system. */
function claim(level: Level, name: string, { foldsCase, respell, fail }: WalkDeps): EntryKind | 'clash' | undefined {
  if (foldsCase && level.directory !== undefined) {
    const folded = foldName(name);
    const other = level.met.get(folded);
    if (other !== undefined) {
      const message = `differs from ${JSON.stringify(level.prefix + other)} only as this file system does not tell apart`;
      fail(level.prefix + name, new CairnError('conflict', `${JSON.stringify(level.prefix + name)} ${message}`));
      return 'clash';
    }
    level.met.set(folded, name);
    const spelling = level.spellings.get(folded);
    if (spelling !== undefined && spelling !== name) {
      respell(level.directory, spelling, name);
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
