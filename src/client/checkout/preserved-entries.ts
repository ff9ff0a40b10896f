// The entries that a checkout must neither delete nor replace: those that it excludes itself, those that the
// version or the directory's last sync left out, and those that an ignore file of the tree or the directory lists.

import type { BlobHash } from '../../base/digest.js';
import { ignoreFiles, isIgnoreFile, isStateDirectory } from '../../base/names/ignore-files.js';
import { folderOf, foldersAbove, type IgnorePatterns, withParents } from '../../base/names/ignore-patterns.js';
import { exclusionsOf, type TreeOmissions } from '../../base/names/tree-omissions.js';
import { storedIgnoreFiles } from '../../format/tree/excluded-entries.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { blobSource, localIgnoreFiles } from '../sync/ignore-file.js';
import { excludesArgument } from '../sync/sync-excludes.js';
import type { SyncDeps } from '../sync/sync-run.js';
import { isAtOrBelow } from './base-states.js';
import type { ValidTree } from './open-valid-tree.js';
import { childrenOf, type Extra } from './tree-walk.js';

type Omitted = Pick<TreeOmissions, 'patterns' | 'paths'> | undefined;
type Matcher = (path: string, isDirectory: boolean) => boolean;

/** What the ignore files exclude, by paths relative to the directory. */
export interface IgnoredEntries {
  readonly byTree: Matcher;
  readonly byDirectory: Matcher;
}

/** Call before the first write, which may replace an ignore file. Throws if one is unusable. */
export async function readIgnoredEntries(
  deps: Pick<SyncDeps, 'client' | 'signal' | 'directory'>,
  { tree, folder, reader }: { readonly tree: BlobHash; readonly folder: string; readonly reader: ValidTree },
): Promise<IgnoredEntries> {
  const top = folder === '' ? '' : `${folder}/`;
  const fetch = storedIgnoreFiles(await TreeReader.open(reader.nodes, tree), blobSource(deps));
  const { decide: local } = localIgnoreFiles(deps.directory);
  const stored = new Map<string, IgnorePatterns | undefined>();
  if (folder !== '') for (const above of foldersAbove(folder)) stored.set(above, await fetch(above));
  for await (const { path, kind } of reader.items()) {
    if (kind === 'directory' || !isIgnoreFile(path)) continue;
    stored.set(top + folderOf(path), await fetch(top + folderOf(path)));
    local(path, false);
  }
  const decide = ignoreFiles((each) => stored.get(each));
  return {
    byTree: withParents((path, isDirectory) => decide(top + path, isDirectory)),
    byDirectory: withParents(local),
  };
}

export class PreservedEntries {
  /** One matcher for each list, so that a negated pattern in one does not override another. */
  readonly #local: readonly Matcher[];
  readonly #all: readonly Matcher[];
  readonly #excludedByVersion: readonly Matcher[];
  readonly #isDryRun: boolean;

  /** The version's omissions are relative to the whole tree, of which the directory is `folder`. */
  constructor(
    local: readonly Omitted[],
    ofVersion: TreeOmissions | undefined,
    folder: string,
    isDryRun: boolean,
    ignored: IgnoredEntries | undefined,
  ) {
    const inFolder = (matches: Matcher): Matcher =>
      folder === '' ? matches : (path, isDirectory) => matches(`${folder}/${path}`, isDirectory);
    this.#local = local.flatMap(matchersOf);
    const [byTree, byDirectory] = ignored === undefined ? [[], []] : [[ignored.byTree], [ignored.byDirectory]];
    this.#all = [isStateDirectory, ...this.#local, ...matchersOf(ofVersion).map(inFolder), ...byTree, ...byDirectory];
    this.#excludedByVersion = [...matchersOf(ofVersion && exclusionsOf(ofVersion)).map(inFolder), ...byTree];
    this.#isDryRun = isDryRun;
  }

  has({ name, path, kind }: Extra): boolean {
    if (typeof name === 'string') return this.#all.some((matches) => matches(path, kind === 'directory'));
    // The name is not UTF-8, and its type is unknown. Decode it as a sync does.
    const decoded = `${path.slice(0, path.lastIndexOf('/') + 1)}${name}`;
    return this.#all.some((matches) => matches(decoded, false) || matches(decoded, true));
  }

  /** Whether the version's sync has excluded the entry, and neither this checkout nor the directory's last sync has. */
  isExcludedByVersion({ path, kind }: Extra): boolean {
    const matchesAny = (matchers: readonly Matcher[]) =>
      matchers.some((matches) => matches(path, kind === 'directory'));
    return matchesAny(this.#excludedByVersion) && !matchesAny(this.#local);
  }

  /** Whether a file or link must not be updated. The version has this entry, so its own omissions do not apply. */
  forbidsUpdate(path: string): boolean {
    return this.#local.some((matches) => matches(path, false));
  }

  /** Whether the entry is preserved or has a preserved descendant. Throws file system errors. */
  isAtOrBelow(entry: Extra): boolean {
    if (this.has(entry)) return true;
    if (entry.kind !== 'directory') return false;
    for (const child of childrenOf(entry, !this.#isDryRun)) if (this.isAtOrBelow(child)) return true;
    return false;
  }
}

function matchersOf(omitted: Omitted): Matcher[] {
  const excludes = excludesArgument(omitted?.patterns);
  const paths = new Set(omitted?.paths);
  const matchers: Matcher[] = excludes === undefined ? [] : [excludes.isExcluded];
  return paths.size === 0 ? matchers : [...matchers, (path) => isAtOrBelow(path, paths)];
}
