// The file `promises` in a data directory; see docs/reference/formats.md. After a shutdown it has all leases of the
// cache, which also give the LRU order. While the server runs, and so after a crash, it has the record of idle leases.
// The two forms share the name, so that a release that cannot maintain the record removes it.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { crc32 } from '../../base/node/crc32.js';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { IdleLeaseRecord, IdleLeaseStorage } from './idle-leases.js';
import { type SharedLeases, savedExpiry } from './leases.js';

const headBytes = 8;
const [version, recordVersion] = [1, 2];
const bytesFor = (cellsCount: number) => headBytes + 4 * cellsCount + 4;

const pathIn = (directory: string) => join(directory, 'promises');

interface SavedLeases {
  readonly now: number;
  readonly cells: Uint32Array;
}

interface SavedRecord extends IdleLeaseRecord {
  readonly session: string;
}

/** Returns undefined if the file is missing or damaged. */
export async function readLeases(
  directory: string,
  cellsCount: number = limits.leaseCellsCount,
): Promise<SavedLeases | SavedRecord | undefined> {
  const file = await fs.open(pathIn(directory), 'read');
  if (file === undefined) return undefined;
  try {
    const size = await file.size();
    // A cell takes 8 bytes in the checkpoint, and at most 12 in a removal.
    if (size > 6 * bytesFor(cellsCount)) return undefined;
    const bytes = Buffer.alloc(size);
    await file.read(bytes, 0);
    return decodeLeases(bytes, cellsCount) ?? decodeRecord(bytes, cellsCount);
  } finally {
    await file.close();
  }
}

export async function saveLeases(directory: string, leases: SharedLeases): Promise<void> {
  await replaceFile(fs, pathIn(directory), encodeLeases(leases));
}

/** `session` returns the server's current session on a shared bucket, and otherwise the empty string. */
export function idleLeasesFile(directory: string, session: () => string): IdleLeaseStorage {
  const path = pathIn(directory);
  return {
    replace({ now, seconds, entries }) {
      const head = Buffer.concat([encodeNumbers([recordVersion, now, seconds]), Buffer.from(session())]);
      return replaceFile(fs, path, Buffer.concat([encodeFrame(head), encodeFrame(encodeNumbers(entries))]));
    },
    async removeCells(cells) {
      const file = await fs.open(path, 'write');
      if (file === undefined) throw new CairnError('storage', `${path} is missing`);
      try {
        await file.write([encodeFrame(encodeNumbers(cells))], await file.size());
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

function encodeNumbers(numbers: ArrayLike<number>): Buffer {
  const bytes = Buffer.alloc(4 * numbers.length);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  for (let i = 0; i < numbers.length; i++) view.setUint32(4 * i, numbers[i]!, true);
  return bytes;
}

function decodeNumbers(bytes: Buffer): Uint32Array {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  return new Uint32Array(bytes.length >>> 2).map((_, i) => view.getUint32(4 * i, true));
}

function encodeFrame(payload: Buffer): Buffer {
  const body = Buffer.concat([encodeNumbers([payload.length]), payload]);
  return Buffer.concat([body, encodeNumbers([crc32(body)])]);
}

/** Returns the payloads. A torn last frame counts as damage, because it looks like a damaged one that was acknowledged. */
function decodeFrames(bytes: Buffer): Buffer[] | undefined {
  const payloads: Buffer[] = [];
  for (let start = 0; start < bytes.length; ) {
    const end = start + 4 + (start + 4 <= bytes.length ? bytes.readUInt32LE(start) : 0);
    if (end + 4 > bytes.length || crc32(bytes.subarray(start, end)) !== bytes.readUInt32LE(end)) return undefined;
    payloads.push(bytes.subarray(start + 4, end));
    start = end + 4;
  }
  return payloads;
}

function decodeRecord(bytes: Buffer, cellsCount: number): SavedRecord | undefined {
  const [head, checkpoint, ...removals] = decodeFrames(bytes) ?? [];
  if (head === undefined || checkpoint === undefined) return undefined;
  const [found, now = 0, seconds = 0] = decodeNumbers(head);
  if (found !== recordVersion) return undefined;
  const isRemoved = new Uint8Array(cellsCount);
  for (const removal of removals) for (const cell of decodeNumbers(removal)) isRemoved[cell] = 1;
  const entries = decodeNumbers(checkpoint).filter((_, at, all) => isRemoved[all[at - (at % 2)]!] === 0);
  return { now, seconds, entries, session: head.subarray(12).toString() };
}

/** Returns undefined if the bytes are damaged, or have another number of cells. */
export function decodeLeases(encoded: Uint8Array, cellsCount: number): SavedLeases | undefined {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  const isIntact = bytes.length === bytesFor(cellsCount) && bytes.readUInt32LE(0) === version;
  if (!isIntact || crc32(bytes.subarray(0, -4)) !== bytes.readUInt32LE(bytes.length - 4)) return undefined;
  const cells = new Uint32Array(cellsCount);
  const view = viewOfCells(bytes);
  for (let i = 0; i < cells.length; i++) cells[i] = view.getUint32(4 * i, true);
  return { now: bytes.readUInt32LE(4), cells };
}

export function encodeLeases(leases: SharedLeases): Buffer {
  const [now, { cells }] = [leases.now[0]!, leases];
  const bytes = Buffer.alloc(bytesFor(cells.length));
  bytes.writeUInt32LE(version, 0);
  bytes.writeUInt32LE(now, 4);
  const view = viewOfCells(bytes);
  for (let i = 0; i < cells.length; i++) view.setUint32(4 * i, savedExpiry(leases, i, now), true);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
  return bytes;
}

/** For millions of cells, a `DataView` is several times faster than the methods of `Buffer`. */
function viewOfCells(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset + headBytes);
}
