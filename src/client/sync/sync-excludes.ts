// Exclude patterns, with the semantics of a .gitignore file at the root of the directory.

import ignore, { type Ignore } from 'ignore';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { arrayArgument, stringArgument } from '../arguments.js';

/** The paths for which a sync remembers whether they are excluded. */
export const excludeCachePathsCountMax = 50_000;

/** Converts the library's `exclude` option. Undefined if nothing is excluded. */
export function excludesArgument(exclude: readonly string[] = []): Excludes | undefined {
  const patterns = arrayArgument(exclude, 'exclude', stringArgument);
  return patterns.length === 0 ? undefined : new Excludes(patterns);
}

/** What a sync with these patterns has left out. */
export function omissionsOf(
  excludes: Excludes | undefined,
  {
    skippedPaths,
    changedPaths,
  }: { readonly skippedPaths: readonly string[]; readonly changedPaths: readonly string[] },
): TreeOmissions {
  const patterns = excludes?.patterns.filter(isRule) ?? [];
  return { patterns, paths: skippedPaths, incomplete: skippedPaths.length + changedPaths.length > 0, changedPaths };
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
  readonly patterns: readonly string[];
  #rules: Ignore;
  #testedCount = 0;
  readonly #unmatchedPatterns: Set<string>;
  /** The unmatched patterns with negation removed, to detect when one first matches. */
  #unmatched: Ignore;

  /**
   * The `shared` lines are those of an ignore file. They come first, so that the others win, and they need not match
   * anything. `isExcludedAbove` excludes further entries.
   */
  constructor(
    lines: readonly string[],
    shared: readonly string[] = [],
    private readonly isExcludedAbove?: Excludes['isExcluded'],
  ) {
    // An editor may have put a byte order mark before the first line of a file.
    const patterns = [...shared, ...lines].map((line) => line.replace(/^\uFEFF/, ''));
    this.patterns = patterns;
    this.#rules = ignore(options).add(patterns.map((pattern) => ({ pattern: fromTop(pattern) })));
    this.#unmatchedPatterns = new Set(patterns.slice(shared.length).filter(isRule));
    this.#unmatched = this.#unmatchedRules();
  }

  readonly isExcluded = (path: string, isDirectory: boolean): boolean => {
    // A matcher caches every path for ever, and a watch may see new ones without end.
    if (++this.#testedCount % excludeCachePathsCountMax === 0) {
      [this.#rules, this.#unmatched] = [ignore(options).add(this.#rules), this.#unmatchedRules()];
    }
    const name = isDirectory ? `${path}/` : path;
    const { ignored, unignored } = this.#rules.test(name);
    if (ignored || unignored) this.#notice(name);
    return ignored || (!unignored && this.isExcludedAbove?.(path, isDirectory) === true);
  };

  /** Patterns that have matched nothing so far. */
  get unmatched(): readonly string[] {
    return [...this.#unmatchedPatterns];
  }

  get hasMatchedAll(): boolean {
    return this.#unmatchedPatterns.size === 0;
  }

  #notice(name: string): void {
    for (;;) {
      const { rule } = this.#unmatched.test(name);
      if (rule === undefined) return;
      this.#unmatchedPatterns.delete(rule.mark!);
      this.#unmatched = this.#unmatchedRules();
    }
  }

  #unmatchedRules(): Ignore {
    const rules = [...this.#unmatchedPatterns].map((mark) => ({ pattern: fromTop(mark).replace(/^!/, ''), mark }));
    return ignore(options).add(rules);
  }
}

/** Allow names such as '..x'. Paths come from a directory walk, so none escapes it. */
const options = { ignorecase: false, allowRelativePaths: true };

function isRule(line: string): boolean {
  return line.trim() !== '' && !line.startsWith('#');
}

/** Treats `./name`, which shells complete, as `/name`. In git it would never match. */
function fromTop(pattern: string): string {
  return pattern.replace(/^(!?)\.\/+/, '$1/');
}
