// Compares the list of a restore with the one that an entry was saved with, to find what the entry may lack. The saved list
// never decides what a restore writes.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { EntryRule } from '../../format/entry/entry-index.js';
import { ancestorsOf, listOf, locate } from './entry-paths.js';
import { covers, eitherCovers, hasWildcard, matchesAll, type Pattern, patternOf } from './pattern-cover.js';

interface Lists {
  readonly saved: readonly EntryRule[];
  readonly wanted: readonly EntryRule[];
  /** The names of the entry's roots, and whether the restore writes each. */
  readonly roots: ReadonlyMap<string, boolean>;
  readonly base: string;
}

export interface Difference {
  readonly message: string;
  /** Whether it prevents an exact hit even without `requireAll`. */
  readonly isGap: boolean;
}

/** A name on this machine. */
interface Place extends Pattern {
  readonly name: string;
  readonly absolute: string;
}

interface Rule extends EntryRule, Place {
  readonly position: number;
}

export async function compareLists(lists: Lists, signal: AbortSignal): Promise<Difference[]> {
  const [saved, wanted] = [sideOf(lists.saved, lists.base), sideOf(lists.wanted, lists.base)];
  const roots = [...lists.roots.keys()].map((name) => placeOf(name, lists.base));
  const patterns = wanted.included.filter(({ kind }) => kind === 'pattern');
  const isExcluded = (place: Place) => wanted.excluded.some((each) => excludedDepth(each, place) !== undefined);
  const isWanted = (place: Place) =>
    lists.roots.get(place.name) || (patterns.some((each) => eitherCovers(each, place)) && !isExcluded(place));
  const named = wanted.included.filter((rule) =>
    wanted.excluded.every((each) => overrides(rule, each, excludedDepth(each, rule))),
  );
  const differences: Difference[] = [];
  for (const rule of named.filter(({ kind }) => kind === 'pattern')) {
    await yieldTurn(signal);
    if (isCovered(rule, saved.included, roots)) continue;
    const [had, wants] = [listOf(saved.included.map(({ name }) => name)), listOf([rule.name])];
    const message = `it was saved with ${had}, and ${wants} can match more; in a shell, quote patterns`;
    differences.push({ message, isGap: true });
  }
  const savedByName = new Map(saved.included.map((rule) => [rule.name, rule]));
  // Many jobs give their exclusions to the save alone, so a restore compares them only if it has any.
  const isGap = wanted.excluded.length > 0;
  for (const exclusion of saved.excluded) {
    await yieldTurn(signal);
    const hidden = named.filter((rule) => {
      const [depth, same] = [excludedDepth(exclusion, rule), savedByName.get(rule.name)];
      if (depth === undefined || (same && overrides(same, exclusion, depth))) return false;
      const overriding = saved.included.filter((each) => overrides(each, exclusion, depth));
      return !isCovered(rule, overriding, roots);
    });
    const had = `it was saved with ${listOf([`!${exclusion.name}`])}`;
    if (hidden.length > 0) {
      differences.push({ message: `${had}, which excluded ${listOf(hidden.map(({ name }) => name))}`, isGap });
    } else if (!isExcluded(exclusion) && exclusion.within?.some((name) => isWanted(placeOf(name, lists.base)))) {
      differences.push({ message: `${had}; give both commands the same list`, isGap });
    }
  }
  return differences;
}

function sideOf(list: readonly EntryRule[], base: string): { included: Rule[]; excluded: Rule[] } {
  const rules = list.map(({ kind, name, within }, position) => ({ kind, within, position, ...placeOf(name, base) }));
  return {
    included: rules.filter(({ kind }) => kind !== 'exclusion'),
    excluded: rules.filter(({ kind }) => kind === 'exclusion'),
  };
}

function placeOf(name: string, base: string): Place {
  const absolute = locate(name, base);
  return { name, absolute, ...patternOf(name.endsWith('/') ? `${absolute}/` : absolute) };
}

const isUnanchored = ({ name }: Rule) => name.startsWith('**/');

function isCovered(rule: Rule, saved: readonly Rule[], roots: readonly Place[]): boolean {
  return saved.some((each) => covers(each, rule)) || isExpansion(rule, saved, roots);
}

/** A shell expands an unquoted pattern for the save, and passes it on to a restore in a new clone. */
function isExpansion({ components }: Rule, saved: readonly Rule[], roots: readonly Place[]): boolean {
  const isMatch = (place: Place) => matchesAll({ components, isDirectoryOnly: false }, place);
  const paths = new Set(saved.filter((each) => each.kind === 'path' && isMatch(each)).map(({ absolute }) => absolute));
  if (paths.size === 0 || roots.some((root) => isMatch(root) && !paths.has(root.absolute))) return false;
  // Most shells read `**` as `*`. One that recurses also lists the matches inside other matches.
  return !components.includes('**') || [...paths].some((path) => ancestorsOf(path).some((each) => paths.has(each)));
}

/** The number of components of the longest part of the place that the exclusion matches. */
function excludedDepth(exclusion: Rule, place: Place): number | undefined {
  const [outer, inner] = isUnanchored(exclusion)
    ? [patternOf(exclusion.name), patternOf(place.name)]
    : [exclusion, place];
  for (let up = 0; up < inner.components.length; up++) {
    const part = up === 0 ? inner : { components: inner.components.slice(0, -up), isDirectoryOnly: true };
    if (matchesAll(outer, part)) return place.components.length - up;
  }
  return undefined;
}

/** The precedence of `PathExclusions`, for an exclusion that matches at this depth. */
function overrides(rule: Rule, exclusion: Rule, depth: number | undefined): boolean {
  if (depth === undefined) return true;
  const { components } = patternOf(rule.name);
  const first = rule.kind === 'path' ? -1 : components.findIndex(hasWildcard);
  const isWholeDirectory = first === components.length - 1 && /(^|\/)\*\*$/.test(rule.name);
  const parentDepth = rule.components.length - (first < 0 ? 1 : components.length - first + Number(isWholeDirectory));
  if (rule.position < exclusion.position) return isUnanchored(exclusion) && depth <= parentDepth;
  return depth - Number(exclusion.components.at(-1) === '*') <= parentDepth;
}
