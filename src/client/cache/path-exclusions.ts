// Applies the `!` rules of a list of paths. A rule holds wherever it stands in the list, and whether or not it reaches a path
// through the same links as the rule that includes the path.

import { homedir } from 'node:os';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { wrongArgument } from '../arguments.js';
import { ancestorsOf, type EntryPath, pathBelow, statsIfPresent } from './entry-paths.js';
import type { PathRule } from './path-list.js';

/** Takes the path of a member, relative to its saved path. */
export type MemberFilter = (below: string, isDirectory: boolean) => boolean;

export class PathExclusions {
  readonly #matched = new Set<string>();
  /** The names of the directories in which a rule would have matched, if it were relative to them. */
  readonly #misread = new Map<PathRule, string>();

  constructor(
    private readonly rules: readonly PathRule[],
    private readonly base: string,
  ) {}

  /** Whether the path, or a directory above it, is excluded. */
  excludes({ name, absolute, real }: EntryPath, isDirectory: boolean): boolean {
    return this.#someRule((rule) => {
      const matches = (path: string) =>
        matchesAt(rule, path, isDirectory) || ancestorsOf(path).some((each) => matchesAt(rule, each, true));
      if (matches(absolute) || matches(real)) return true;
      if (!isUnanchored(rule)) return this.#noteMisread(rule, dirname(name), basename(name), isDirectory);
      const top = this.#asInside(absolute);
      return top !== this.base && matches(top);
    });
  }

  /** Undefined without rules. The caller must skip what is below an excluded directory. */
  inside(path: EntryPath): MemberFilter | undefined {
    if (this.rules.length === 0) return undefined;
    const tops = [...new Set([path.absolute, path.real])];
    const inside = this.#asInside(path.absolute);
    return (below, isDirectory) =>
      this.#someRule((rule) => {
        if (tops.some((top) => matchesAt(rule, join(top, below), isDirectory))) return true;
        if (!isUnanchored(rule)) return this.#noteMisread(rule, path.name, below, isDirectory);
        return matchesAt(rule, join(inside, below), isDirectory);
      });
  }

  /** Moves a path into the working directory, without the components that lead to that or to the home directory. */
  #asInside(absolute: string): string {
    const below = pathBelow(this.base, absolute) ?? pathBelow(homedir(), absolute) ?? relative(this.base, absolute);
    return resolve(this.base, below.replace(/^(\.\.(\/|$))+/, ''));
  }

  #noteMisread(rule: PathRule, parent: string, below: string, isDirectory: boolean): false {
    if (rule.matches(pathBelow(rule.anchor, join(this.base, below)), isDirectory)) this.#misread.set(rule, parent);
    return false;
  }

  /** After a scan, warns of each rule that has matched nothing. Throws `invalid_argument` if it seems to mean a member. */
  checkUnmatched(onWarning: (message: string) => void): void {
    for (const rule of this.rules) {
      if (this.#matched.has(rule.text) || statsIfPresent(join(this.base, rule.text))) continue;
      const [text, path] = [JSON.stringify(rule.text), this.#misread.get(rule)];
      if (path !== undefined) {
        const meant = JSON.stringify(`!${join(path, relative(this.base, rule.absolute))}`);
        throw wrongArgument(
          'paths',
          `are relative to the working directory, so ${text} excludes nothing: write ${meant}`,
        );
      }
      onWarning(`${text} excludes nothing`);
    }
  }

  #someRule(test: (rule: PathRule) => boolean): boolean {
    const matching = this.rules.filter(test);
    for (const rule of matching) this.#matched.add(rule.text);
    return matching.length > 0;
  }
}

function matchesAt({ anchor, realAnchor, matches }: PathRule, path: string, isDirectory: boolean): boolean {
  return (
    matches(pathBelow(anchor, path), isDirectory) ||
    (realAnchor !== anchor && matches(pathBelow(realAnchor, path), isDirectory))
  );
}

/** Such a rule also applies to the paths outside the working directory. */
function isUnanchored({ text }: PathRule): boolean {
  return text.startsWith('!**/');
}
