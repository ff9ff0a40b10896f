// The names of the files and directories that the client has not finished. A sync and a save skip them.

import { hashHex } from '../../base/digest.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { hashBytes } from '../../lib/blake3/hasher.js';

const temporaryPattern = /^\.cairn-[0-9a-f]{32}\.part$/;

/** Prefix of this thread's temporary names; a counter makes them unique. */
const ownPrefix = `.cairn-${uniqueName(systemRandom).slice(8)}`;
let temporaryCount = 0;

export function temporaryName(): string {
  return `${ownPrefix}${(temporaryCount++ % 2 ** 32).toString(16).padStart(8, '0')}.part`;
}

/** A new temporary name, and the prefix by which a later process finds all that were made for the same subject. */
export function temporaryNameFor(subject: string): { readonly name: string; readonly prefix: string } {
  const prefix = `.cairn-${hashHex(hashBytes(Buffer.from(subject))).slice(0, 16)}`;
  return { name: `${prefix}${uniqueName(systemRandom).slice(16)}.part`, prefix };
}

export function isTemporaryName(name: string): boolean {
  return temporaryPattern.test(name);
}
