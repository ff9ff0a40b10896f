// The entries that a checkout must neither delete nor replace: those that it excludes itself, and those that the
// version or the directory's last sync left out.

import { exclusionsOf, type TreeOmissions } from '../../base/names/tree-omissions.js';
import { excludesArgument } from '../sync/sync-excludes.js';
import { isAtOrBelow } from './checkout-record.js';
import { childrenOf, type Extra } from './tree-walk.js';

type Omitted = Pick<TreeOmissions, 'patterns' | 'paths'> | undefined;
type Matcher = (path: string, isDirectory: boolean) => boolean;

export class PreservedEntries {
  /** One matcher for each list, so that a negated pattern in one does not override another. */
  readonly #local: readonly Matcher[];
  readonly #all: readonly Matcher[];
  readonly #excludedByVersion: readonly Matcher[];
  readonly #isDryRun: boolean;

  /** The version's omissions are relative to the whole tree, of which the directory is `folder`. */
  constructor(local: readonly Omitted[], ofVersion: TreeOmissions | undefined, folder: string, isDryRun: boolean) {
    const inFolder = (matches: Matcher): Matcher =>
      folder === '' ? matches : (path, isDirectory) => matches(`${folder}/${path}`, isDirectory);
    this.#local = local.flatMap(matchersOf);
    this.#all = [...this.#local, ...matchersOf(ofVersion).map(inFolder)];
    this.#excludedByVersion = matchersOf(ofVersion && exclusionsOf(ofVersion)).map(inFolder);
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
    if (this.#all.length === 0 || entry.kind !== 'directory') return false;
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
