// The file `promises` in a data directory: the cache's leases at shutdown, in the server's lease time, which also give
// the LRU order. A starting server removes the file, so there is none after a crash.

import { join } from 'node:path';
import { limits } from '../../base/limits.js';
import { crc32 } from '../../base/node/crc32.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { SharedLeases } from '../../store/gc/leases.js';

const headBytes = 8;
const version = 1;
const bytesFor = (cellsCount: number) => headBytes + 4 * cellsCount + 4;

const pathIn = (directory: string) => join(directory, 'promises');

interface SavedLeases {
  readonly now: number;
  readonly cells: Uint32Array;
}

/** Loads the leases from the file, and removes it. Leaves the leases unchanged if the file is missing or damaged. */
export async function restoreLeases(directory: string, { now, cells }: SharedLeases): Promise<void> {
  const saved = await readLeases(directory, cells.length);
  if (saved !== undefined) {
    now[0] = saved.now;
    cells.set(saved.cells);
  }
  await nodeFileSystem.remove(pathIn(directory));
}

/** Returns undefined if the file is missing or damaged. */
export async function readLeases(
  directory: string,
  cellsCount: number = limits.leaseCellsCount,
): Promise<SavedLeases | undefined> {
  const file = await nodeFileSystem.open(pathIn(directory), 'read');
  if (file === undefined) return undefined;
  const bytes = Buffer.alloc(bytesFor(cellsCount));
  const length = await file.read(bytes, 0).finally(() => file.close());
  return decodeLeases(bytes.subarray(0, length), cellsCount);
}

export async function saveLeases(directory: string, leases: SharedLeases): Promise<void> {
  await replaceFile(nodeFileSystem, pathIn(directory), encodeLeases(leases));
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

export function encodeLeases({ now, cells }: SharedLeases): Buffer {
  const bytes = Buffer.alloc(bytesFor(cells.length));
  bytes.writeUInt32LE(version, 0);
  bytes.writeUInt32LE(now[0]!, 4);
  const view = viewOfCells(bytes);
  for (let i = 0; i < cells.length; i++) view.setUint32(4 * i, cells[i]!, true);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
  return bytes;
}

/** For millions of cells, a `DataView` is several times faster than the methods of `Buffer`. */
function viewOfCells(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset + headBytes);
}
