// Decides whether one pattern matches every path that another can, without a directory to search. In doubt, it does not. The
// patterns have no braces, and may come from an entry, so the work is at most the product of their lengths.

/** A path or a pattern. */
export interface Pattern {
  readonly components: readonly string[];
  readonly isDirectoryOnly: boolean;
}

export function patternOf(text: string): Pattern {
  // A directory comes with its contents, so these endings select the same files.
  const components = text.replace(/(^|\/)\*\*(\/\*)?$/, '$1*').split('/');
  return { components: components.filter(Boolean), isDirectoryOnly: text.endsWith('/') };
}

export function hasWildcard(component: string): boolean {
  return /[*?[\\]/.test(component);
}

export function matchesAll(outer: Pattern, inner: Pattern): boolean {
  if (outer.isDirectoryOnly && !inner.isDirectoryOnly) return false;
  return matchesSequence(outer.components, inner.components, '**', matchesComponent);
}

/** Like `matchesAll`, but a path may also be inside a match. */
export function covers(outer: Pattern, inner: Pattern): boolean {
  const below = [...outer.components, '**', '*'];
  return matchesAll(outer, inner) || matchesSequence(below, inner.components, '**', matchesComponent);
}

export function eitherCovers(a: Pattern, b: Pattern): boolean {
  return covers(a, b) || covers(b, a);
}

function matchesComponent(outer: string, inner: string): boolean {
  if (outer === inner) return true;
  return hasWildcard(outer) && matchesSequence(tokensOf(outer), tokensOf(inner), '*', matchesToken);
}

const tokensOf = (component: string) => component.match(/\\.|\[[^[\]]+\]|./gs) ?? [];

function matchesToken(outer: string, inner: string): boolean {
  if (outer === inner || outer === '?') return true;
  const [, negation, members] = /^\[([!^]?)(.+)\]$/s.exec(outer) ?? [];
  if (members === undefined || hasWildcard(inner)) return false;
  const isMember = members.match(/.-.|./gs)!.some((range) => range[0]! <= inner && inner <= range.at(-1)!);
  return isMember === (negation === '');
}

/** Wildcard matching that backtracks only to the last star. Only a star matches a star. */
function matchesSequence(
  outer: readonly string[],
  inner: readonly string[],
  star: string,
  matchesOne: (outer: string, inner: string) => boolean,
): boolean {
  let [at, afterStar, resumeAt] = [0, -1, 0];
  for (let i = 0; i < inner.length;) {
    if (outer[at] === star) [afterStar, resumeAt] = [++at, i];
    else if (at < outer.length && inner[i] !== star && matchesOne(outer[at]!, inner[i]!)) [at, i] = [at + 1, i + 1];
    else if (afterStar < 0) return false;
    else [at, i] = [afterStar, ++resumeAt];
  }
  return outer.slice(at).every((each) => each === star);
}
