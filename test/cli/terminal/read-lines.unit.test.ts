import { describe, expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import {
  type LineOptions,
  readLines,
  readText,
  type TextInput,
  textLineBytesMax,
} from '../../../src/cli/terminal/read-lines.js';
import { all } from '../../support/content/trees.js';

function input(text: Uint8Array, pieceBytes = text.length): TextInput {
  async function* pieces() {
    for (let at = 0; at < text.length; at += pieceBytes) yield text.subarray(at, at + pieceBytes);
  }
  return { name: 'list', bytes: pieces() };
}

async function linesOf(given: TextInput, options?: LineOptions): Promise<string[]> {
  const lines = await all(readLines(given, options));
  expect(lines.map(({ number }) => number)).toEqual(lines.map((_, i) => i + 1));
  return lines.map(({ text }) => text);
}

const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le');
const latin1 = (text: string) => Buffer.from(text, 'latin1');

describe('readLines', () => {
  it.each([
    { what: 'nothing', text: '', want: [] },
    { what: 'a line without an end', text: 'a', want: ['a'] },
    { what: 'lines and empty ones', text: '\n\na b \n\nç€😀\n', want: ['', '', 'a b ', '', 'ç€😀'] },
    { what: 'ends of lines as on Windows', text: 'a\r\nb\r\r\n\r\nc\r', want: ['a', 'b\r', '', 'c'] },
    { what: 'ends of carriage returns', text: 'a\rb\rc\r', want: ['a', 'b', 'c'] },
    { what: 'a BOM', text: '\ufeffa\n\ufeffb', want: ['a', '\ufeffb'] },
    { what: 'UTF-16', text: utf16('ç€😀\r\nĊ\n'), want: ['ç€😀', 'Ċ'] },
    { what: 'UTF-16BE', text: utf16('ç€😀\r\nĊ\n').swap16(), want: ['ç€😀', 'Ċ'] },
    {
      what: 'UTF-16 whose bytes look like an end',
      text: utf16('\u0a05\u0100\n\ufffd'),
      want: ['\u0a05\u0100', '\ufffd'],
    },
    { what: 'only a BOM', text: '\ufeff', want: [] },
    { what: 'ends of NUL in UTF-16', text: utf16('a\0\0\u0100\0'), separator: '\0', want: ['a', '', '\u0100'] },
    { what: 'ends of NUL', text: 'a\nb\r\0c\0', separator: '\0', want: ['a\nb\r', 'c'] },
  ] as const)('reads $what however it comes', async ({ text, want, ...options }) => {
    const bytes = Buffer.from(text);
    for (const pieceBytes of [1, 2, 3, 100]) expect(await linesOf(input(bytes, pieceBytes), options)).toEqual(want);
  });

  it.each([
    { what: 'Windows-1252', text: latin1('a\nSchlüssel/\n'), names: ['line 2 of list', '"Schl\\xfcssel/"', 'UTF-8'] },
    { what: 'UTF-16 without a BOM', text: utf16('ab\n').subarray(2), names: ['line 1 of list', 'UTF-16'] },
    { what: 'UTF-16 that is cut off', text: utf16('ab').subarray(0, 5), names: ['list', 'UTF-16'] },
    { what: 'a partial BOM', text: Buffer.of(0xef, 0xbb), names: ['line 1 of list'] },
    { what: 'a long line, truncated between words', text: latin1(`ü${' abcdefgh'.repeat(9)}`), names: ['abcdefgh …"'] },
    { what: 'an endless line', text: Buffer.alloc(textLineBytesMax + 1, 'x'), names: ['line 1 of list', 'long'] },
  ])('rejects $what, and reports its position', async ({ text, names }) => {
    const error = await linesOf(input(text)).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(CairnError);
    expect(error).toMatchObject({ code: 'invalid_argument' });
    for (const name of names) expect((error as CairnError).message).toContain(name);
  });

  it('skips invalid lines if there is a callback', async () => {
    const errors: CairnError[] = [];
    const lines = readLines(input(latin1('a\nü\nb')), { onUnreadable: (error) => errors.push(error) });
    expect(await all(lines)).toEqual([
      { text: 'a', number: 1 },
      { text: 'b', number: 3 },
    ]);
    expect(errors).toHaveLength(1);
  });

  it('yields lines before the input ends', async () => {
    async function* typed() {
      yield Buffer.from('x\n');
      throw new Error('no more input');
    }
    const { value } = await readLines({ name: 'terminal', bytes: typed() }).next();
    expect(value).toEqual({ text: 'x', number: 1 });
  });
});

it('readText normalizes line endings, up to a limit', async () => {
  expect(await readText(input(utf16('{\r\n}')), 4)).toBe('{\n}\n');
  await expect(readText(input(Buffer.from('a\nb\nc')), 4)).rejects.toMatchObject({ code: 'too_large' });
});
