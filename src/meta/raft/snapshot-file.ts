// The snapshot file: all rows of the state machine. After a magic number come the rows in order, each preceded by its key
// and value lengths (u32, big-endian). A fetched snapshot is verified against its BLAKE3 hash before it is used.
// docs/reference/formats.md has the format.

import { dirname } from 'node:path';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { mib } from '../../base/units.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import type { FileSystem, OpenFile } from '../../lib/log/file-system.js';
import { remakingDirectory } from '../../lib/log/remaking-directory.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { RowChange, RowDb, RowReader } from '../row-db.js';

const magic = Buffer.from('CAIRNRS1');
const lengthsBytes = 8;
const everything = { gte: new Uint8Array(0), lt: Uint8Array.of(0xff) };
/** Rows per read when a snapshot is written, and bytes per write batch when one is loaded. */
const snapshotRowsReadCountMax = 256;
const snapshotBatchBytesMax = mib;
/** Longest key or value in a snapshot: enough for the largest transaction. */
const snapshotRowBytesMax = 4 * mib;

export interface SnapshotFile {
  readonly path: string;
  readonly hash: BlobHash;
  readonly bytes: number;
}

/** Writes all rows into a file, durably. `reader` must be a snapshot, so that the rows do not change. */
export function writeSnapshot(fs: FileSystem, path: string, reader: RowReader): Promise<SnapshotFile> {
  return createSnapshotFile(fs, path, async (append) => {
    await append([magic]);
    const cursor = reader.cursor(everything);
    try {
      for (;;) {
        const rows = await cursor.next(snapshotRowsReadCountMax);
        if (rows.length === 0) break;
        await append(rows.flatMap(([key, value]) => [lengths(key, value), key, value]));
      }
    } finally {
      await cursor.close();
    }
  });
}

/** Durably stores and hashes the bytes that `fill` appends. If the directory is removed meanwhile, `fill` runs again. */
export function createSnapshotFile(
  fs: FileSystem,
  path: string,
  fill: (append: (pieces: readonly Uint8Array[]) => Promise<void>) => Promise<void>,
): Promise<SnapshotFile> {
  return remakingDirectory(fs, dirname(path), async () => {
    const hasher = createHasher();
    let bytes = 0;
    try {
      await replaceFile(fs, path, (file) =>
        fill(async (pieces) => {
          for (const piece of pieces) hasher.update(piece);
          await file.write(pieces, bytes);
          bytes += pieces.reduce((sum, { length }) => sum + length, 0);
        }),
      );
    } catch (error) {
      hasher.discard();
      throw error;
    }
    return { path, hash: hasher.digest().hash, bytes };
  });
}

function lengths(key: Uint8Array, value: Uint8Array): Uint8Array {
  const bytes = Buffer.alloc(lengthsBytes);
  bytes.writeUInt32BE(key.length, 0);
  bytes.writeUInt32BE(value.length, 4);
  return bytes;
}

/** Fills an empty database with the rows of a snapshot. Throws `corrupt` if the file does not match its hash. */
export async function loadSnapshot(fs: FileSystem, { path, hash }: SnapshotFile, db: RowDb): Promise<void> {
  const file = await fs.open(path, 'read');
  if (file === undefined) throw new CairnError('storage', `the snapshot ${path} is missing`);
  const hasher = createHasher();
  let settled = false;
  try {
    const bytes = new SnapshotBytes(file, (piece) => hasher.update(piece));
    if (!magic.equals((await bytes.take(magic.length)) ?? Buffer.alloc(0))) throw damaged(path);
    let rows: RowChange[] = [];
    let rowsBytes = 0;
    for (;;) {
      const head = await bytes.take(lengthsBytes);
      if (head === undefined) break;
      const key = await bytes.take(head.readUInt32BE(0));
      const value = await bytes.take(head.readUInt32BE(4));
      if (key === undefined || value === undefined) throw damaged(path);
      rows.push({ key, value });
      rowsBytes += key.length + value.length;
      if (rowsBytes < snapshotBatchBytesMax) continue;
      await db.write(rows);
      rows = [];
      rowsBytes = 0;
    }
    settled = true;
    if (!hashesEqual(hasher.digest().hash, hash)) throw damaged(path);
    await db.write(rows);
  } finally {
    if (!settled) hasher.discard();
    await file.close();
  }
}

/** A buffered sequential reader. */
class SnapshotBytes {
  #held = Buffer.alloc(0);
  #position = 0;

  constructor(
    private readonly file: OpenFile,
    private readonly onBytes: (piece: Uint8Array) => void,
  ) {}

  /** The next `length` bytes, as a copy. Undefined if fewer are left, or if no row can be that long. */
  async take(length: number): Promise<Buffer | undefined> {
    if (length > snapshotRowBytesMax) return undefined;
    while (this.#held.length < length) {
      const piece = Buffer.alloc(storeLimits.readBytesMax);
      const got = await this.file.read(piece, this.#position);
      if (got === 0) return undefined;
      this.#position += got;
      this.onBytes(piece.subarray(0, got));
      this.#held = Buffer.concat([this.#held, piece.subarray(0, got)]);
    }
    const taken = Buffer.from(this.#held.subarray(0, length));
    this.#held = this.#held.subarray(length);
    return taken;
  }
}

function damaged(path: string): CairnError {
  return new CairnError('corrupt', `the snapshot ${path} is damaged`);
}
