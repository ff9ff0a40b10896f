// Reads text input, such as lists of names, patterns and JSON. Accepts UTF-8, or UTF-16 with a byte order mark (BOM),
// with any line endings. Anything else is rejected with its line number, because guessing the encoding would silently
// change names and values.

import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { TextDecoder } from 'node:util';
import { CairnError } from '../../base/errors.js';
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
  { separator = '\n', keepsEnds = false, onUnreadable }: LineOptions = {},
): AsyncGenerator<Line> {
  let number = 0;
  for await (const line of cut(inUtf8(name, bytes), separator, keepsEnds)) {
    number += 1;
    const problem = problemOf(keepsEnds && line.at(-1) === 10 ? line.subarray(0, -1) : line, separator);
    if (problem === undefined) {
      const [first, ...more] = separator === '\n' && !keepsEnds ? withoutReturns(line.toString()) : [line.toString()];
      yield { number, text: first! };
      for (const text of more) yield { number: ++number, text };
      continue;
    }
    const error = wrongLine(name, number, problem);
    if (onUnreadable === undefined) throw error;
    onUnreadable(error);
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

function problemOf(line: Buffer, separator: string): string | undefined {
  if (line.length > textLineBytesMax) return 'is too long';
  if (!isUtf8(line)) {
    return `is not UTF-8: ${escaped(line)}; save it as UTF-8, or convert it, for example with iconv -f WINDOWS-1252 -t UTF-8`;
  }
  if (separator === '\n' && line.includes(0)) {
    return `contains NUL: ${escaped(line)}; if it is UTF-16 without a BOM, save it as UTF-8`;
  }
  return undefined;
}

/** Quotes a line, escaping all but printable ASCII. A long line is truncated after a space or slash, if it has one. */
function escaped(line: Buffer): string {
  const start = line.subarray(0, shownBytesMax).toString('latin1');
  const shown = line.length > shownBytesMax ? start.replace(/(?<=.[ /])[\w.-]+$/, '') : start;
  const text = shown.replace(/[^\x20-\x7e]/g, (letter) => `\\x${letter.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return `"${text}${line.length > shownBytesMax ? '…' : ''}"`;
}

/**
 * Splits on the separator. A piece longer than `textLineBytesMax` is yielded truncated, still over the limit, and ends
 * the input.
 */
async function* cut(
  input: AsyncIterable<Uint8Array>,
  separator: '\n' | '\0',
  keepsEnds: boolean,
): AsyncGenerator<Buffer> {
  const end = separator.charCodeAt(0);
  let begun: Uint8Array[] = [];
  let begunBytes = 0;
  for await (const piece of input) {
    let start = 0;
    for (let at = piece.indexOf(end); at >= 0; at = piece.indexOf(end, start)) {
      yield Buffer.concat([...begun, piece.subarray(start, keepsEnds ? at + 1 : at)]);
      begun = [];
      begunBytes = 0;
      start = at + 1;
    }
    begun.push(piece.subarray(start));
    begunBytes += piece.length - start;
    if (begunBytes > textLineBytesMax) break;
  }
  if (begunBytes > 0) yield Buffer.concat(begun);
}

const marks = [
  { encoding: 'utf-8', bytes: [0xef, 0xbb, 0xbf] },
  { encoding: 'utf-16le', bytes: [0xff, 0xfe] },
  { encoding: 'utf-16be', bytes: [0xfe, 0xff] },
] as const;

/** Strips the BOM, and converts UTF-16 to UTF-8. */
async function* inUtf8(name: string, input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let head: Buffer | undefined = Buffer.alloc(0);
  let decoder: TextDecoder | undefined;
  const decode = (piece?: Uint8Array) => {
    try {
      return Buffer.from(decoder!.decode(piece, { stream: piece !== undefined }));
    } catch (cause) {
      throw new CairnError('invalid_argument', `${name} has a UTF-16 BOM but is not valid UTF-16: save it as UTF-8`, {
        cause,
      });
    }
  };
  for await (const piece of input) {
    let rest = piece;
    if (head !== undefined) {
      const begin: Buffer = Buffer.concat([head, piece]);
      const isBegun = ({ bytes }: (typeof marks)[number]) => bytes.every((byte, i) => (begin[i] ?? byte) === byte);
      const mark = marks.find(isBegun);
      // Buffer only a partial BOM, so that a single typed character is passed on immediately.
      if (mark !== undefined && begin.length < mark.bytes.length) {
        head = begin;
        continue;
      }
      head = undefined;
      if (mark !== undefined && mark.encoding !== 'utf-8') decoder = new TextDecoder(mark.encoding, { fatal: true });
      rest = begin.subarray(mark?.bytes.length ?? 0);
    }
    yield decoder === undefined ? rest : decode(rest);
  }
  if (head !== undefined) yield head;
  if (decoder !== undefined) yield decode();
}
