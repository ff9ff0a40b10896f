// cairn missing: a filter that passes through the input lines whose blobs the server lacks. A line is `blake3:<hex>
// <size>` followed by anything, as put prints it, or a digest and a name, as b3sum prints it.

import type { Command } from 'commander';
import { type BlobHash, type Digest, digestKey, formatHash, hashKey, toDigest } from '../base/digest.js';
import type { CairnError } from '../base/errors.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { parseCount, parseDigest } from './terminal/format.js';
import { readLines, standardInput, wrongLine } from './terminal/read-lines.js';

/** Lines per lookup batch of `cairn missing`. */
const missingLinesCountMax = 8192;

interface Item {
  readonly line: string;
  readonly hash: BlobHash;
  /** Undefined if the line has no size. */
  readonly size: number | undefined;
}

export function addMissingCommand(program: Command): void {
  addClientCommand(program, 'missing', {
    summary: 'filter a list of digests down to those that the server lacks',
    details: [
      'Reads lines from standard input as printed by hash, put, ls or b3sum, and prints those that put would upload. A blob that only a file or named tree references is not missing, but may be garbage-collected with it; put makes it permanent without sending it.',
    ],
    examples: ['cairn hash *.jpg | cairn missing'],
  }).action(withContext(missing));
}

async function missing(context: CommandContext): Promise<void> {
  context.signal.addEventListener('abort', () => process.stdin.destroy());
  let items: Item[] = [];
  for await (const { text, number } of readLines(standardInput)) {
    if (text.trim() === '') continue;
    items.push(parseItem(text, number));
    if (items.length < missingLinesCountMax) continue;
    await printMissing(context, items);
    items = [];
  }
  await printMissing(context, items);
}

async function printMissing({ client, signal, json, output }: CommandContext, items: readonly Item[]): Promise<void> {
  const blobs = items.map(({ hash, size }) => (size === undefined ? hash : toDigest(hash, size)));
  const absent = new Set((await client.missing(blobs, { signal, asParts: true })).map(keyOf));
  for (const [i, { line, hash, size }] of items.entries()) {
    if (absent.has(keyOf(blobs[i]!))) output.line(json ? JSON.stringify({ digest: formatHash(hash), size }) : line);
  }
  await output.ready();
}

function keyOf(blob: BlobHash | Digest): string {
  return 'hash' in blob ? digestKey(blob) : hashKey(blob);
}

/** `blake3:<hex> <size>` and more, `<hex>  <name>`, `\\<hex>  <name>` where the name is escaped, or a digest alone. */
function parseItem(line: string, number: number): Item {
  const [, digest, rest] = /^\s*\\?(\S+)(.*)$/s.exec(line)!;
  try {
    const hash = parseDigest(digest!);
    // After a digest, b3sum prints two spaces and a name, which may consist of digits.
    const isName = /^( [ *]|\s*$)/.test(rest!);
    return { line, hash, size: isName ? undefined : parseCount(rest!.trim().split(/\s/, 1)[0]!, 'the size') };
  } catch (error) {
    throw wrongLine(standardInput.name, number, `is invalid: ${(error as CairnError).message}`);
  }
}
