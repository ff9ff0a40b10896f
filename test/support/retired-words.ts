// The lint rule of vocabulary: finds words that the project does not use, in prose and inside identifiers alike. Names that a
// release has frozen are exempt: the multi-word names of the protos, and those listed in test/frozen-names.txt.

/** Each pattern matches whole words in lower case. The value is what to write instead. */
const retiredWords: Readonly<Record<string, string>> = {
  'answer\\w*': 'response, result, return, acknowledge',
  'questions?': 'request, query',
  'tells?|told|telling': 'report, notify, return',
  'who|whoever|whom|(some|no|any|every)body|he|his|him|himself': 'the caller, the client, the node',
  'at once': 'immediately, or concurrently',
  'under way': 'in flight',
  '(go|goes|going|went) on': 'continue, resume',
  '(breaks?|breaking|broke|broken) off': 'interrupt',
  '(lets?|letting) go': 'release, evict, prune',
  'lies?|lying': 'is stored',
  anew: 'again',
  lately: 'recently',
  'own sake': 'standalone',
  'rooms?': 'module, or free space',
  'faces?': 'protocol handler',
  'lanes?': 'fast path',
  'gates?': 'authorizer',
  'steward\\w*': 'coordinator',
  'mend(s|ed|ing)?': 'repair',
  'keepers?': 'replica',
  lone: 'unreplicated',
  'found(ers?|ed|ing)': 'bootstrap, initial member',
  'condemn\\w*': 'prepare for deletion',
  'leftovers?': 'orphan',
  'promis(ed|ing)': 'lease',
  'note(?! that)|notes(?!\\.\\w)|noted|noting': 'key record',
  'moments?': 'snapshot, time',
  'patien\\w+': 'timeout',
  'witness\\w*': 'observer',
  'gather\\w*': 'batch, collect',
  'spare[sd]?': 'pool, skip, retain',
  'yardsticks?': 'baseline',
};

export interface FrozenName {
  readonly name: string;
  /** Where the name may stand in code; everywhere if empty. Inside backticks, prose may quote it anywhere. */
  readonly pathPrefixes: readonly string[];
}

export interface RetiredWord {
  /** Counted from 1; 0 stands for the file's path. */
  readonly line: number;
  readonly word: string;
  readonly instead: string;
}

const rules = Object.entries(retiredWords).map(([pattern, instead]) => ({ pattern: wholeWords(pattern), instead }));
const anyRule = wholeWords(Object.keys(retiredWords).join('|'));

/** Parses lines of `name [path prefix…]`. A `#` starts a comment. */
export function parseFrozenNames(text: string): FrozenName[] {
  return text.split('\n').flatMap((line) => {
    const [name, ...pathPrefixes] = line.replace(/#.*/, '').trim().split(/\s+/);
    return name ? [{ name, pathPrefixes }] : [];
  });
}

/** Returns a function that lists the retired words of a file. `protos` is the text of all .proto files. */
export function retiredWordFinder(frozen: readonly FrozenName[], protos: string) {
  const declared = protos.replace(/\/\/.*/g, '').match(/\w+/g) ?? [];
  const protoNames = new Set(declared.filter((name) => /_|[a-z][A-Z]/.test(name)).map(withoutCase));
  return (path: string, text: string): RetiredWord[] => {
    const isFrozen = (token: string, isQuoted: boolean) =>
      protoNames.has(withoutCase(token).replace(/schema$/, '')) ||
      frozen.some(
        ({ name, pathPrefixes }) =>
          name === token &&
          (isQuoted || pathPrefixes.length === 0 || pathPrefixes.some((prefix) => path.startsWith(prefix))),
      );
    return [path, ...text.split('\n')].flatMap((source, line) => {
      if (!anyRule.test(toWords(source))) return [];
      const isProse = path.endsWith('.md') || /^\s*(\/\/|\/?\*|#)/.test(source);
      const checked = source.replace(/\w+(-\w+)*/g, (token, _, at: number) => {
        const isQuoted = isProse && source.slice(0, at).split('`').length % 2 === 0;
        return isFrozen(token, isQuoted) ? '…' : token;
      });
      const words = toWords(checked);
      return rules.flatMap(({ pattern, instead }) => {
        const word = pattern.exec(words)?.[0];
        return word === undefined ? [] : [{ line, word, instead }];
      });
    });
  };
}

function wholeWords(pattern: string): RegExp {
  return new RegExp(`\\b(?:${pattern})\\b`);
}

/** Splits `camelCase`, `snake_case` and `kebab-case` into lower-case words. */
function toWords(text: string): string {
  return text
    .replace(/([a-z0-9])([A-Z])/g, '$1 $2')
    .replace(/[_-]/g, ' ')
    .toLowerCase();
}

function withoutCase(name: string): string {
  return name.replaceAll('_', '').toLowerCase();
}
