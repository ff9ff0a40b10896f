// Reads and hashes files for a sync. A small file that changes while it is read is reread a few times, and the last
// read is used. Small files are returned packed for upload, so that they are read only once. A task ends early when the
// pack is full or before a large file, which gets its own task.

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { type Digest, hashLength } from '../../base/digest.js';
import { isError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { commandLimits } from '../../base/limits/command.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { BlobPacker } from '../blobs/blob-pack.js';
import { type FileStats, fileStats, sameStats, statFile } from '../local/file-stats.js';
import { hashFile } from '../local/hash-file.js';
import { fileMarks, type ReadResult, type ReadTask } from './read-result.js';

const smallBytesMax = commandLimits.hashTaskFileBytesMax;
const shared = new Uint8Array(smallBytesMax + 1);
/** Do not follow a link, or block on a FIFO, that has replaced the file. */
const openFlags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
/** Attempts at a file that changes while it is read. */
const fileReadAttemptsCountMax = 3;

/** A large file is reported as failed if the signal aborts while it is read. */
export async function readFiles({ paths: joined, buffer }: ReadTask, signal?: AbortSignal): Promise<ReadResult> {
  const paths = joined.split('\0');
  const failures = new Map<number, string>();
  const files: (ReadFile | undefined)[] = [];
  const packer = new BlobPacker(commandLimits.syncTaskFilesCountMax, clientLimits.batchWriteBytesMax, buffer);
  for (const [i, path] of paths.entries()) {
    try {
      const file = await readFile(path, packer, i === 0, signal);
      if (file === undefined) break;
      if (file.isPacked) packer.add(file.digest);
      files.push(file);
    } catch (error) {
      files.push(undefined);
      failures.set(i, isError(error) ? error.message : String(error));
    }
  }
  return { count: files.length, failures, ...columnsOf(files), envelope: packer.finish() };
}

function columnsOf(files: readonly (ReadFile | undefined)[]): Pick<ReadResult, 'hashes' | 'numbers' | 'marks'> {
  const count = files.length;
  const hashes = new Uint8Array(hashLength * count);
  const numbers = new Float64Array(5 * count);
  const marks = new Uint8Array(count);
  for (const [i, file] of files.entries()) {
    if (file === undefined) continue;
    const { digest, stats, isPacked, hasChanged } = file;
    hashes.set(digest.hash, hashLength * i);
    numbers[i] = digest.size;
    numbers[i + count] = stats.mtime;
    numbers[i + 2 * count] = stats.ctime;
    numbers[i + 3 * count] = stats.inode;
    numbers[i + 4 * count] = stats.device;
    const { executable, readonly, packed, changed } = fileMarks;
    const rights = (stats.executable ? executable : 0) | (stats.readonly ? readonly : 0);
    marks[i] = rights | (isPacked ? packed : 0) | (hasChanged ? changed : 0);
  }
  return { hashes, numbers, marks };
}

interface ReadFile {
  readonly digest: Digest;
  readonly stats: FileStats;
  /** The bytes are in the packer's buffer. */
  readonly isPacked: boolean;
  /** The file was written to while it was read. */
  readonly hasChanged: boolean;
}

/** Undefined if the file must wait for the next task. Never undefined for the first file. */
async function readFile(
  path: string,
  packer: BlobPacker,
  isFirst: boolean,
  signal: AbortSignal | undefined,
): Promise<ReadFile | undefined> {
  for (let attempt = 1; ; attempt++) {
    const read = readSmall(path, packer);
    if (read === 'full' || (read === 'large' && !isFirst)) return undefined;
    if (read === 'large') return await readLarge(path, signal);
    if (!read.hasChanged || attempt === fileReadAttemptsCountMax) return read;
  }
}

function readSmall(path: string, packer: BlobPacker): ReadFile | 'full' | 'large' {
  const fd = openSync(path, openFlags);
  try {
    const before = fileStats(fstatSync(fd));
    const { size } = before;
    if (size > smallBytesMax) return 'large';
    const isPacked = size <= clientLimits.batchedBlobBytesMax;
    const target = isPacked ? packer.reserve(size) : shared;
    if (target === undefined) return 'full';
    // Request one extra byte, to detect that the file has grown.
    let filled = readSync(fd, target, 0, size + 1, null);
    for (let count = filled; count > 0 && filled < size; filled += count) {
      count = readSync(fd, target, filled, size + 1 - filled, null);
    }
    const stats = fileStats(fstatSync(fd));
    const hasChanged = filled !== size || !sameStats(before, stats);
    const bytes = target.subarray(0, Math.min(filled, size));
    // A shorter blob may start at an earlier offset in the pack.
    if (isPacked && filled < size) packer.reserve(filled)!.set(bytes);
    return { digest: digestBlob(bytes), stats, isPacked, hasChanged };
  } finally {
    closeSync(fd);
  }
}

/** Like `readSmall`, for any size. Never rereads: a large file that grew would most likely grow again. */
async function readLarge(path: string, signal: AbortSignal | undefined): Promise<ReadFile> {
  const before = statFile(path);
  const digest = await hashFile(path, signal);
  const stats = statFile(path);
  return { digest, stats, isPacked: false, hasChanged: digest.size !== stats.size || !sameStats(before, stats) };
}
