// The keys and values of `cairn gocacheprog` (docs/reference/formats.md, "Entries of Go's build cache"). A large output
// is a value of its own, without the entry's time, so the server stores equal ones once. It is not a blob below `cas/`,
// which would take a lease, and which the quota and the reservation of its namespace would not cover.

import { createReadStream } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import {
  goActionHeader,
  goEntryKey,
  goHeaderBytes,
  goOutputIdBytes,
  goOutputKey,
  goSeparateOffset,
  hasSeparateOutput,
} from '../../base/names/go-entry.js';
import { kib } from '../../base/units.js';
import type { GoEntry, LocalGoEntry } from './go-directory.js';

/** Largest output that is stored inside its entry, which saves a round trip. */
const goInlineOutputBytesMax = 16 * kib;

export interface GoValue {
  readonly key: string;
  readonly size: number;
  readonly headers?: Readonly<Record<string, string>>;
  read(): AsyncIterable<Uint8Array>;
}

const timeOffset = goOutputIdBytes;
const timeBytes = 6;

/** Returns the values in the order in which to store them. */
export function encodeValues(actionId: string, { outputId, createdAt, size, path }: LocalGoEntry): GoValue[] {
  const isSeparate = size > goInlineOutputBytesMax;
  const header = Buffer.alloc(goHeaderBytes);
  header.write(outputId, 'hex');
  header.writeUIntLE(createdAt, timeOffset, timeBytes);
  header[goSeparateOffset] = Number(isSeparate);
  const key = goEntryKey(actionId);
  if (!isSeparate) return [{ key, size: goHeaderBytes + size, read: () => joined(header, readOutput(path)) }];
  return [
    { key: goOutputKey(outputId), size, headers: { [goActionHeader]: actionId }, read: () => readOutput(path) },
    { key, size: goHeaderBytes, read: () => joined(header) },
  ];
}

/** Returns no output if that has its own key. Throws `corrupt` for a value that is not an entry. */
export async function decodeEntry(
  pieces: AsyncGenerator<Uint8Array>,
): Promise<{ entry: GoEntry; output?: AsyncIterable<Uint8Array> }> {
  let start = Buffer.alloc(0);
  // Reading past the header reaches the end of a response without an output, which frees its connection.
  while (start.length <= goHeaderBytes) {
    const { value } = await pieces.next();
    if (value === undefined) break;
    start = Buffer.concat([start, value]);
  }
  if (start.length < goHeaderBytes) throw new CairnError('corrupt', `it has only ${start.length} bytes`);
  const entry = { outputId: start.toString('hex', 0, timeOffset), createdAt: start.readUIntLE(timeOffset, timeBytes) };
  return hasSeparateOutput(start) ? { entry } : { entry, output: joined(start.subarray(goHeaderBytes), pieces) };
}

async function* joined(first: Uint8Array, rest?: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first;
  yield* rest ?? [];
}

async function* readOutput(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path);
  } catch (cause) {
    throw new CairnError('storage', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}
