// The format of `test/allowed-skips.txt` and `test/failed-seeds.txt`: one test per line, as `file | title | value`.
// Empty lines and lines that start with `#` are ignored.

export interface ListedTest {
  /** Relative to the project's root. */
  readonly file: string;
  /** Without the titles of the enclosing suites. */
  readonly title: string;
  /** The reason for a skip, or a seed. */
  readonly value: string;
}

export function formatListedTest({ file, title, value }: ListedTest): string {
  return `${file} | ${title} | ${value}`;
}

/** Throws if a line lacks one of its three fields. */
export function parseTestList(text: string): ListedTest[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      const [, file, title, value] = /^(\S+) \| (.+) \| (.+)$/.exec(line) ?? [];
      if (file === undefined || title === undefined || value === undefined) {
        throw new Error(`expected "file | title | value" in a list of tests, found: ${line}`);
      }
      return { file, title, value };
    });
}

/** The title of the test that replays a listed seed. */
export function replayTitle({ title, value }: ListedTest): string {
  return `${title} (seed ${value})`;
}

/** Throws unless the text is a whole number that fits 32 bits. */
export function parseSeed(text: string): number {
  if (!/^\d+$/.test(text) || Number(text) >= 2 ** 32) throw new Error(`a seed is a number below 2^32, found: ${text}`);
  return Number(text);
}
