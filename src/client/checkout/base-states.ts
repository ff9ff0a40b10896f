// Looks up what a directory's base has at a path, and derives the base that a checkout leaves.

import { ancestorsOf, comparePaths, type TreeItem } from '../../format/tree/tree-item.js';
import { type BaseEntry, type DirectoryBase, entryOf, isSameState, sourceOf } from '../sync/directory-base.js';
import { foldName } from './case-folding.js';

interface Index {
  readonly entries: ReadonlyMap<string, readonly BaseEntry[]>;
  /** For each directory with entries below it, whether one of them is not foreign. */
  readonly directories: ReadonlyMap<string, boolean>;
}

export class BaseStates {
  /** Built on first use, because a checkout that finds no difference needs none. */
  #built: Index | undefined;

  /** `source` is that of the new version. Entries of any other are foreign. Paths are matched as the disk does. */
  constructor(
    private readonly base: DirectoryBase | undefined,
    private readonly source: string,
    readonly foldsCase: boolean,
  ) {}

  /** The states that the path may have without a local change. There is at least one. */
  at(path: string): readonly BaseEntry[] {
    return this.#index.entries.get(this.#keyOf(path)) ?? [{ path, kind: 'absent' }];
  }

  /** Whether the base has entries at or below the path, and if so, whether they are all foreign. */
  below(path: string): 'none' | 'foreign' | 'own' {
    const entries = this.at(path).filter(({ kind }) => kind !== 'absent');
    const hasOwnBelow = this.#index.directories.get(this.#keyOf(path));
    if (hasOwnBelow || entries.some(({ source }) => source === undefined)) return 'own';
    return hasOwnBelow === undefined && entries.length === 0 ? 'none' : 'foreign';
  }

  /** Only the foreign entries have a source. */
  *entries(): Generator<BaseEntry> {
    if (this.base === undefined) return;
    const usual = sourceOf(this.base);
    for (const entry of this.base.entries()) {
      const source = entry.source ?? usual;
      if (source === this.source) yield entry.source === undefined ? entry : { ...entry, source: undefined };
      else yield { ...entry, source };
    }
  }

  /**
   * The entries of the base after a checkout of the items. The paths at and below `left`, and the excluded ones, keep their states.
   * Until the checkout has finished, any other path may have its old state or its new one.
   */
  async *next(
    items: AsyncIterable<TreeItem>,
    left: Iterable<string>,
    isExcluded: (path: string, isDirectory: boolean) => boolean,
    isFinished: boolean,
  ): AsyncGenerator<BaseEntry> {
    const tops = new Set(Array.from(left, (path) => this.#keyOf(path)));
    const older = this.entries();
    let ahead = older.next().value;
    const statesOf = (path: string, item?: TreeItem): readonly BaseEntry[] => {
      const before: BaseEntry[] = [];
      for (; ahead?.path === path; ahead = older.next().value) before.push(ahead);
      const isDirectory = (item ?? before[0])?.kind === 'directory';
      if ((tops.size > 0 && isAtOrBelow(this.#keyOf(path), tops)) || isExcluded(path, isDirectory)) return before;
      const after: BaseEntry = item === undefined ? { path, kind: 'absent' } : entryOf(item);
      if (isFinished) return item === undefined ? [] : [after];
      if (before.length === 0) before.push({ path, kind: 'absent' });
      return [...before.filter((each) => !isSameState(each, after)), after];
    };
    for await (const item of items) {
      while (ahead !== undefined && comparePaths(ahead.path, item.path) < 0) yield* statesOf(ahead.path);
      for (const entry of statesOf(item.path, item)) yield entry;
    }
    while (ahead !== undefined) yield* statesOf(ahead.path);
  }

  #keyOf(path: string): string {
    return this.foldsCase ? foldName(path) : path;
  }

  get #index(): Index {
    if (this.#built !== undefined) return this.#built;
    const [entries, directories] = [new Map<string, BaseEntry[]>(), new Map<string, boolean>()];
    for (const entry of this.entries()) {
      const key = this.#keyOf(entry.path);
      entries.set(key, entries.get(key)?.concat(entry) ?? [entry]);
      if (entry.kind === 'absent') continue;
      for (const above of ancestorsOf(key))
        directories.set(above, directories.get(above) || entry.source === undefined);
    }
    this.#built = { entries, directories };
    return this.#built;
  }
}

export function isAtOrBelow(path: string, tops: Pick<ReadonlySet<string>, 'has'>): boolean {
  for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
    if (tops.has(path.slice(0, end))) return true;
  return false;
}
