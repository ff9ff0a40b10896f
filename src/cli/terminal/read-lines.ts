// Reads text input line by line, such as lists of names, patterns and JSON, with any line endings. A line that `decodeText`
// refuses is reported with its number.

import { createReadStream } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { decodeText, encodingOf, type TextEncoding } from '../../base/text/decode-text.js';
import { mib } from '../../base/units.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { formatPath } from './format.js';

const shownBytesMax = 60;
/** Longest input line. The longest lines are those of a metadata export. */
export const textLineBytesMax = 4 * mib;

export interface TextInput {
  /** The name used in errors. */
  readonly name: string;
  readonly bytes: AsyncIterable<Uint8Array>;
}

export interface Line {
  readonly text: string;
  /** Counted from 1. */
  readonly number: number;
}

export interface LineOptions {
  /** The line terminator, which is optional after the last line. */
  readonly separator?: '\n' | '\0';
  /** Leaves each line as it is, with its terminator. A carriage return then ends no line. */
  readonly keepsEnds?: boolean;
  /** Errors do not quote the line. */
  readonly isSecret?: boolean;
  /** Called for a line that cannot be read, which is then skipped. Without it, the error is thrown. */
  readonly onUnreadable?: (error: CairnError) => void;
}

export const standardInput: TextInput = {
  name: 'standard input',
  // `process.stdin` is not touched before it is read, because that opens it.
  bytes: { [Symbol.asyncIterator]: () => process.stdin[Symbol.asyncIterator]() },
};

/** A file, or standard input for `-`. Reading throws `failed_precondition` if the file cannot be read. */
export function openText(path: string): TextInput {
  return path === '-' ? standardInput : { name: formatPath(path), bytes: bytesOf(path) };
}

async function* bytesOf(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path);
  } catch (error) {
    throw unreadable(path, error);
  }
}

/** Lines in order, including empty ones. Throws `invalid_argument` for what is not text. */
export async function* readLines(
  { name, bytes }: TextInput,
  { separator = '\n', keepsEnds = false, isSecret = false, onUnreadable }: LineOptions = {},
): AsyncGenerator<Line> {
  let number = 0;
  for await (const { line, encoding } of cut(bytes, separator, keepsEnds)) {
    number += 1;
    let whole: string;
    try {
      if (line.length > textLineBytesMax) throw new CairnError('too_large', 'too long');
      whole = decodeText(line, number === 1 ? undefined : encoding);
    } catch (cause) {
      const excerpt = isSecret ? '' : `; the line is ${escaped(line)}`;
      const error = wrongLine(name, number, `is ${(cause as Error).message}${excerpt}`);
      if (onUnreadable === undefined) throw error;
      onUnreadable(error);
      continue;
    }
    const [first, ...more] = separator === '\n' && !keepsEnds ? withoutReturns(whole) : [whole];
    yield { number, text: first! };
    for (const text of more) yield { number: ++number, text };
  }
}

/** Reads the whole text with line endings normalized to newlines. Throws `too_large` beyond `lengthMax` characters. */
export async function readText(input: TextInput, lengthMax: number): Promise<string> {
  let whole = '';
  for await (const { text } of readLines(input)) {
    whole += `${text}\n`;
    if (whole.length > lengthMax) throw new CairnError('too_large', `${input.name} is too large`);
  }
  return whole;
}

/**
 * Splits on bare carriage returns. As in git, only one trailing carriage return is stripped, because a name may end in
 * one.
 */
function withoutReturns(text: string): string[] {
  return text.split(/\r(?=[^\r])/).map((line) => (line.endsWith('\r') ? line.slice(0, -1) : line));
}

export function wrongLine(name: string, number: number, problem: string): CairnError {
  return new CairnError('invalid_argument', `line ${number} of ${name} ${problem}`);
}

/** Quotes a line, escaping all but printable ASCII. A long line is truncated after a space or slash, if it has one. */
function escaped(line: Buffer): string {
  const start = line.subarray(0, shownBytesMax).toString('latin1');
  const shown = line.length > shownBytesMax ? start.replace(/(?<=.[ /])[\w.-]+$/, '') : start;
  const text = shown.replace(/[^\x20-\x7e]/g, (letter) => `\\x${letter.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return `"${text}${line.length > shownBytesMax ? '…' : ''}"`;
}

/**
 * Splits on the separator, in the encoding of the input. The first line keeps the byte order mark. A line longer than
 * `textLineBytesMax` is yielded truncated, still over the limit, and ends the input.
 */
async function* cut(
  input: AsyncIterable<Uint8Array>,
  separator: '\n' | '\0',
  keepsEnds: boolean,
): AsyncGenerator<{ readonly line: Buffer; readonly encoding: TextEncoding }> {
  const code = separator.charCodeAt(0);
  const ends = { 'utf-8': Buffer.of(code), 'utf-16le': Buffer.of(code, 0), 'utf-16be': Buffer.of(0, code) };
  let encoding: TextEncoding = 'utf-8';
  let isFirst = true;
  let rest = Buffer.alloc(0);
  for await (const piece of input) {
    const searched = Math.max(0, rest.length - 1);
    rest = Buffer.concat([rest, piece]);
    if (isFirst) encoding = encodingOf(rest);
    const end = ends[encoding];
    let start = 0;
    for (let at = rest.indexOf(end, searched); at >= 0; at = rest.indexOf(end, at + 1)) {
      // In UTF-16, the halves of two characters can look like the separator.
      if (at % end.length !== 0) continue;
      yield { line: rest.subarray(start, keepsEnds ? at + end.length : at), encoding };
      start = at + end.length;
      isFirst = false;
    }
    rest = rest.subarray(start);
    if (rest.length > textLineBytesMax) break;
  }
  // A file that has only its mark is empty.
  const isMark = isFirst && ['efbbbf', 'fffe', 'feff'].includes(rest.toString('hex', 0, 4));
  if (rest.length > 0 && !isMark) yield { line: rest, encoding };
}
