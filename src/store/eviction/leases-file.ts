// The file `promises` in a data directory; see docs/reference/formats.md. After a shutdown it has all leases of the
// cache, which also give the LRU order. While the server runs, and so after a crash, it has the last checkpoint.
// The two forms share the name, so that a release that cannot maintain the checkpoint removes it.

import { endianness } from 'node:os';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import { crc32 } from '../../base/node/crc32.js';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { IdleLeaseStorage } from './idle-leases.js';
import { Leases, type SharedLeases } from './leases.js';
import { copyLeases, type SavedLeases, savedBlobWords } from './saved-leases.js';

/** A file of another version counts as missing. */
const versions = { complete: 3, checkpoint: 4 };

/** A blob takes 16 bytes in the checkpoint, and at most as many in a removal. */
const fileBytesMax = 32 * gcLimits.useEntriesPerChain * gcLimits.useChainsCountMax + 8 * gcLimits.leaseCellsCount;

const pathIn = (directory: string) => join(directory, 'promises');

/** Returns undefined if the file is missing or damaged. */
export async function readLeases(directory: string): Promise<SavedLeases | undefined> {
  const file = await fs.open(pathIn(directory), 'read');
  if (file === undefined) return undefined;
  try {
    const size = await file.size();
    if (size > fileBytesMax) return undefined;
    const bytes = Buffer.alloc(size);
    await file.read(bytes, 0);
    return decodeLeases(bytes);
  } finally {
    await file.close();
  }
}

export async function saveLeases(directory: string, leases: SharedLeases): Promise<void> {
  await replaceFile(fs, pathIn(directory), encodeLeases(copyLeases(new Leases(leases))));
}

/** `session` returns the server's current session on a shared bucket, and otherwise the empty string. */
export function idleLeasesFile(directory: string, session: () => string): IdleLeaseStorage {
  const path = pathIn(directory);
  return {
    replace: (record) => replaceFile(fs, path, encodeLeases({ ...record, session: session() })),
    async remove(keys) {
      const file = await fs.open(path, 'write');
      if (file === undefined) throw new CairnError('storage', `${path} is missing`);
      try {
        await file.write([encodeFrames([encodeWords(keys)])], await file.size());
        await file.sync();
      } finally {
        await file.close();
      }
    },
    async clear() {
      await fs.remove(path);
      await fs.syncDirectory(directory);
    },
  };
}

export function encodeLeases({ now, assumed, blobs, cells, session }: SavedLeases): Buffer {
  const version = session === undefined ? versions.complete : versions.checkpoint;
  const head = Buffer.concat([encodeWords(Int32Array.of(version, now, assumed)), Buffer.from(session ?? '')]);
  return encodeFrames([head, encodeWords(blobs), encodeWords(cells)]);
}

/** Returns undefined if the bytes are damaged. */
export function decodeLeases(encoded: Uint8Array): SavedLeases | undefined {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const [head, ...frames] = decodeFrames(bytes) ?? [];
  const [listed, cells, ...removals] = frames.map(decodeWords);
  if (head === undefined || listed === undefined || cells === undefined) return undefined;
  const [version, now = 0, time = 0] = decodeWords(head);
  const session = head.subarray(12).toString();
  const saved = { now, assumed: time, blobs: listed, cells };
  if (version === versions.complete) return saved;
  if (version !== versions.checkpoint) return undefined;
  applyRemovals(saved, removals);
  return { ...saved, session };
}

/** A removed blob has at least the assumed lease. */
function applyRemovals({ blobs, assumed }: SavedLeases, removals: readonly Int32Array[]): void {
  const removed = new Map<number, number[]>();
  for (const keys of removals) {
    for (let at = 0; at < keys.length; at += 2)
      removed.set(keys[at]!, [...(removed.get(keys[at]!) ?? []), keys[at + 1]!]);
  }
  for (let at = 0; at < blobs.length; at += savedBlobWords) {
    if (removed.get(blobs[at]!)?.includes(blobs[at + 1]!)) blobs[at + 3] = Math.max(assumed, blobs[at + 3]!);
  }
}

export function encodeWords(words: Int32Array): Buffer {
  const bytes = Buffer.from(words.buffer, words.byteOffset, words.byteLength);
  return endianness() === 'LE' ? bytes : Buffer.from(bytes).swap32();
}

export function decodeWords(bytes: Buffer): Int32Array {
  const words = new Int32Array(bytes.length >>> 2);
  const copy = Buffer.from(words.buffer);
  bytes.copy(copy);
  if (endianness() !== 'LE') copy.swap32();
  return words;
}

function encodeFrames(payloads: readonly Buffer[]): Buffer {
  const bytes = Buffer.alloc(payloads.reduce((sum, { length }) => sum + length + 8, 0));
  let start = 0;
  for (const payload of payloads) {
    const end = bytes.writeUInt32LE(payload.length, start) + payload.copy(bytes, start + 4);
    start = bytes.writeUInt32LE(crc32(bytes.subarray(start, end)), end);
  }
  return bytes;
}

/** Returns the payloads. A torn last frame counts as damage, because it looks like a damaged one that was acknowledged. */
function decodeFrames(bytes: Buffer): Buffer[] | undefined {
  const payloads: Buffer[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = start + 4 + (start + 4 <= bytes.length ? bytes.readUInt32LE(start) : 0);
    if (end + 4 > bytes.length || crc32(bytes.subarray(start, end)) !== bytes.readUInt32LE(end)) return undefined;
    payloads.push(bytes.subarray(start + 4, end));
    start = end + 4;
  }
  return payloads;
}
