// A list of patterns with the syntax and meaning of a .gitignore file (gitignore(5)), with two differences: `./name` means
// `/name`, and `?` and brackets match a character, not a byte.
//
// Patterns without a wildcard are looked up, so their number does not matter. The server matches the patterns of its
// clients, so the others use no regular expression: a match takes at most the product of the two lengths.

/** True if a pattern excludes the path itself, false if a negated one includes it, and undefined if none matches. */
export type Decide = (path: string, isDirectory: boolean) => boolean | undefined;

/** Whether a path is left out, by itself or with a directory above it. */
export type IsExcluded = (path: string, isDirectory: boolean) => boolean;

/** Any number of characters in a name, or of names in a path. */
const anyRun = Symbol('any run');
type Run<T> = readonly (T | typeof anyRun)[];
type CharacterTest = string | ((character: string) => boolean);

interface Rule {
  readonly line: string;
  readonly index: number;
  readonly isNegated: boolean;
  readonly isDirectoryOnly: boolean;
}

interface WildcardRule extends Rule {
  readonly isAnchored: boolean;
  readonly names: Run<Run<CharacterTest>>;
  /** What every match ends with. */
  readonly suffix: string;
}

export class IgnorePatterns {
  /** By name, or by path with a leading slash. */
  readonly #literals = new Map<string, Rule[]>();
  readonly #wildcards: WildcardRule[] = [];

  /** A line may still have its line end. Malformed patterns match nothing, as in git. */
  constructor(lines: readonly string[]) {
    for (const [index, line] of lines.entries()) if (isRule(line)) this.#add(line, index);
    this.#wildcards.reverse();
  }

  /** The last pattern that matches decides. */
  readonly decide: Decide = (path, isDirectory) => {
    let last: Rule | undefined;
    this.#visit(path, isDirectory, (rule) => {
      if (last === undefined || rule.index > last.index) last = rule;
      return false;
    });
    return last && !last.isNegated;
  };

  /** Every line that matches the path itself, negated or not. */
  matching(path: string, isDirectory: boolean): string[] {
    const lines: string[] = [];
    this.#visit(path, isDirectory, ({ line }) => lines.push(line) > 0);
    return lines;
  }

  /** Visits all literal rules that match, and then the others from the last, while `visit` returns true. */
  #visit(path: string, isDirectory: boolean, visit: (rule: Rule) => boolean): void {
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (this.#literals.size > 0) {
      for (const key of [name, `/${path}`])
        for (const rule of this.#literals.get(key) ?? []) if (isDirectory || !rule.isDirectoryOnly) visit(rule);
    }
    let names: string[] | undefined;
    for (const rule of this.#wildcards) {
      if ((rule.isDirectoryOnly && !isDirectory) || !name.endsWith(rule.suffix)) continue;
      if (rule.isAnchored) names ??= path.split('/');
      if (matchesRun(rule.names, rule.isAnchored ? names! : [name], matchesName) && !visit(rule)) return;
    }
  }

  #add(line: string, index: number): void {
    const trimmed = withoutEnd(line.replace(/^\uFEFF/, ''));
    const [isNegated, isDirectoryOnly] = [trimmed.startsWith('!'), trimmed.endsWith('/')];
    const text = trimmed.slice(isNegated ? 1 : 0, isDirectoryOnly ? -1 : undefined).replace(/^\.\/+/, '/');
    const isAnchored = text.includes('/');
    const glob = text.replace(/^\//, '');
    const rule = { line, index, isNegated, isDirectoryOnly };
    if (!/[*?[]|\\$/.test(glob.replace(/\\./gs, ''))) {
      const key = (isAnchored ? '/' : '') + glob.replace(/\\(.)/gs, '$1');
      const same = this.#literals.get(key);
      if (same === undefined) this.#literals.set(key, [rule]);
      else same.push(rule);
      return;
    }
    const parsed = parseGlob(glob);
    if (parsed === undefined) return;
    const names = parsed.map((name) => (name.length > 1 && name.every((test) => test === anyRun) ? anyRun : name));
    // `a/**` matches what is inside `a`, and not `a` itself.
    if (names.at(-1) === anyRun) names.push([anyRun]);
    const last = parsed.at(-1)!;
    const suffix = last.slice(last.findLastIndex((test) => typeof test !== 'string') + 1).join('');
    this.#wildcards.push({ ...rule, isAnchored, names, suffix });
  }
}

/** False for a blank line and a comment. An editor may have put a byte order mark before the first line of a file. */
export function isRule(line: string): boolean {
  return line.trim() !== '' && !/^\uFEFF?#/.test(line);
}

/** Only line feeds end a line, since a name may have a carriage return. In a text without any, carriage returns do. */
export function patternLines(text: string): string[] {
  return text.split(text.includes('\n') ? '\n' : '\r');
}

/** Nothing below an excluded directory can be included again. It is fastest for paths that come folder by folder. */
export function withParents(decide: Decide): IsExcluded {
  let [lastFolder, isFolderExcluded] = ['', false];
  return (path, isDirectory) => {
    const folder = folderOf(path);
    if (folder !== lastFolder) {
      isFolderExcluded = foldersAbove(path).some((each) => each !== '' && decide(each.slice(0, -1), true));
      lastFolder = folder;
    }
    return isFolderExcluded || decide(path, isDirectory) === true;
  };
}

/** Empty for the top, and otherwise with a slash at its end. */
export function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/') + 1);
}

/** From the top down, in the form of `folderOf`. */
export function foldersAbove(path: string): string[] {
  const folders = [''];
  for (let end = path.indexOf('/'); end >= 0; end = path.indexOf('/', end + 1)) folders.push(path.slice(0, end + 1));
  return folders;
}

/** Drops one line end, and then the spaces that no backslash escapes. */
function withoutEnd(line: string): string {
  const text = line.replace(/\r?\n?$/, '');
  let end = text.length;
  while (text[end - 1] === ' ') end--;
  let backslashCount = 0;
  while (text[end - 1 - backslashCount] === '\\') backslashCount++;
  return text.slice(0, end + (backslashCount % 2));
}

/** Returns the tests of each name, or undefined if the pattern is malformed. */
function parseGlob(glob: string): Run<CharacterTest>[] | undefined {
  const rest = [...glob].reverse();
  const names: (CharacterTest | typeof anyRun)[][] = [[]];
  for (let next = rest.pop(); next !== undefined; next = rest.pop()) {
    const test = parseTest(next, rest);
    if (test === undefined) return undefined;
    if (test === '/') names.push([]);
    else names.at(-1)!.push(test);
  }
  return names;
}

/** `rest` has the following characters in reverse, and loses those that belong to the test. */
function parseTest(first: string, rest: string[]): CharacterTest | typeof anyRun | undefined {
  if (first === '*') return anyRun;
  if (first === '?') return () => true;
  if (first === '[') return parseBracket(rest);
  return first === '\\' ? rest.pop() : first;
}

/** Each pair of characters is a range. */
const namedClasses = new Map(
  Object.entries({
    alnum: '09AZaz',
    alpha: 'AZaz',
    blank: '  \t\t',
    cntrl: '\0\x1f\x7f\x7f',
    digit: '09',
    graph: '!~',
    lower: 'az',
    print: ' ~',
    punct: '!/:@[`{~',
    space: '  \t\r',
    upper: 'AZ',
    xdigit: '09AFaf',
  }),
);
const namedClassLengthMax = ':xdigit:]'.length;

function parseBracket(rest: string[]): CharacterTest | undefined {
  const isNegated = rest.at(-1) === '!' || rest.at(-1) === '^';
  if (isNegated) rest.pop();
  const unescaped = (character: string | undefined) => (character === '\\' ? rest.pop() : character);
  const ranges: [number, number][] = [];
  for (let next = rest.pop(); next !== ']' || ranges.length === 0; next = rest.pop()) {
    const named = next === '[' && /^:([a-z]+):\]/.exec(rest.slice(-namedClassLengthMax).reverse().join(''));
    if (named) {
      const pairs = namedClasses.get(named[1]!);
      if (pairs === undefined) return undefined;
      for (let at = 0; at < pairs.length; at += 2) ranges.push([pairs.charCodeAt(at), pairs.charCodeAt(at + 1)]);
      rest.length -= named[0].length;
      continue;
    }
    const from = unescaped(next);
    const isRange = rest.at(-1) === '-' && rest.at(-2) !== ']';
    if (isRange) rest.pop();
    const to = isRange ? unescaped(rest.pop()) : from;
    if (from === undefined || to === undefined || to.codePointAt(0)! < from.codePointAt(0)!) return undefined;
    ranges.push([from.codePointAt(0)!, to.codePointAt(0)!]);
  }
  return (character) => {
    const code = character.codePointAt(0)!;
    return ranges.some(([from, to]) => from <= code && code <= to) !== isNegated;
  };
}

function matchesName(tests: Run<CharacterTest>, name: string): boolean {
  return matchesRun(tests, /[\ud800-\udbff]/.test(name) ? [...name] : name, matchesCharacter);
}

function matchesCharacter(test: CharacterTest, character: string): boolean {
  return typeof test === 'string' ? test === character : test(character);
}

/** After a mismatch, only the last run needs to grow. */
function matchesRun<T>(tests: Run<T>, items: ArrayLike<string>, matches: (test: T, item: string) => boolean): boolean {
  let [testAt, itemAt, runAt, runEnd] = [0, 0, -1, 0];
  while (itemAt < items.length) {
    const test = tests[testAt];
    if (test === anyRun) {
      runAt = testAt++;
      runEnd = itemAt;
    } else if (test !== undefined && matches(test, items[itemAt]!)) {
      testAt++;
      itemAt++;
    } else if (runAt >= 0) {
      testAt = runAt + 1;
      itemAt = ++runEnd;
    } else return false;
  }
  while (tests[testAt] === anyRun) testAt++;
  return testAt === tests.length;
}
