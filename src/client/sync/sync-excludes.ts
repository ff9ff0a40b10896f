// The caller's exclude patterns, which are relative to the directory, and which of them have matched.

import { type Decide, IgnorePatterns, type IsExcluded, isRule, withParents } from '../../base/names/ignore-patterns.js';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { arrayArgument, stringArgument } from '../arguments.js';

/** Converts the library's `exclude` option. Undefined if nothing is excluded. */
export function excludesArgument(exclude: readonly string[] = []): Excludes | undefined {
  const patterns = arrayArgument(exclude, 'exclude', stringArgument);
  return patterns.length === 0 ? undefined : new Excludes(patterns);
}

/** What a sync with these patterns has left out. The tree itself has the ignore files. */
export function omissionsOf(
  excludes: Excludes | undefined,
  {
    skippedPaths,
    changedPaths,
    unreadPaths,
  }: Readonly<Record<'skippedPaths' | 'changedPaths' | 'unreadPaths', readonly string[]>>,
): TreeOmissions {
  const patterns = excludes?.patterns.filter(isRule) ?? [];
  const incomplete = skippedPaths.length + changedPaths.length > 0;
  return { patterns, paths: skippedPaths, incomplete, changedPaths, unreadPaths };
}

/** The warning only counts the others. */
const unmatchedPatternsShownCountMax = 10;

/** The warning for patterns that have matched nothing. */
export function describeUnmatched(patterns: readonly string[]): string {
  const shown = patterns.slice(0, unmatchedPatternsShownCountMax).map((pattern) => JSON.stringify(pattern));
  const more = patterns.length > shown.length ? ` and ${patterns.length - shown.length} more` : '';
  return `nothing matches ${shown.join(', ')}${more}; patterns are relative to the directory, as in a .gitignore`;
}

export class Excludes {
  /** The caller's own lines. */
  readonly patterns: readonly string[];
  readonly #rules: IgnorePatterns;
  readonly #isExcluded: IsExcluded;
  readonly #unmatched: Set<string>;

  /** `files` decides what no line matches. */
  constructor(lines: readonly string[], files?: Decide) {
    // An editor may have put a byte order mark before the first line of a file.
    this.patterns = lines.map((line) => line.replace(/^\uFEFF/, ''));
    const rules = new IgnorePatterns(this.patterns);
    this.#rules = rules;
    this.#isExcluded = withParents(
      (path, isDirectory) => rules.decide(path, isDirectory) ?? files?.(path, isDirectory),
    );
    this.#unmatched = new Set(this.patterns.filter(isRule));
  }

  readonly isExcluded: IsExcluded = (path, isDirectory) => {
    if (!this.hasMatchedAll) this.#notice(path, isDirectory);
    return this.#isExcluded(path, isDirectory);
  };

  /** Patterns that have matched nothing so far. */
  get unmatched(): readonly string[] {
    return [...this.#unmatched];
  }

  get hasMatchedAll(): boolean {
    return this.#unmatched.size === 0;
  }

  readonly #notice = withParents((path, isDirectory) => {
    for (const line of this.#rules.matching(path, isDirectory)) this.#unmatched.delete(line);
    return false;
  });
}
