// The names of the files and directories that the client has not finished. A sync and a save skip them.

import { hashHex } from '../../base/digest.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { hashBytes } from '../../lib/blake3/hasher.js';

const temporaryPattern = /\.cairn-[0-9a-f]{32}\.part$/;

/** This thread's names start with these digits; a counter makes them unique. */
const ownDigits = uniqueName(systemRandom).slice(8);
let temporaryCount = 0;

/** `id` has 32 hex digits, and is new by default. */
export function temporaryName(id = ownDigits + (temporaryCount++ % 2 ** 32).toString(16).padStart(8, '0')): string {
  return `.cairn-${id}.part`;
}

/** A new temporary name, and the prefix by which a later process finds all that were made for the same subject. */
export function temporaryNameFor(subject: string): { readonly name: string; readonly prefix: string } {
  const prefix = `.cairn-${hashHex(hashBytes(Buffer.from(subject))).slice(0, 16)}`;
  return { name: `${prefix}${uniqueName(systemRandom).slice(16)}.part`, prefix };
}

export function isTemporaryName(name: string): boolean {
  return temporaryPattern.exec(name)?.index === 0;
}

/** Also true for the temporary file of a download, which starts with the name of its target. */
export function isUnfinished(name: string): boolean {
  return name.endsWith('.part') && temporaryPattern.test(name);
}
