// Streams entries as a reproducible tar archive. Times are the entries', in whole seconds, or zero; the owner is root.
// Modes reflect the executable and read-only flags. Only empty directories get an entry. Long and non-ASCII names use
// pax headers. Upcoming files are prefetched, with bounded memory.

import { once } from 'node:events';
import { type Header, type Pack, pack } from 'tar-stream';
import { concatBytes } from '../../base/bytes.js';
import { dateAt, epoch } from '../../base/clock.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import type { EmptyDirectoryItem, FileItem, SymlinkItem } from '../../format/tree/tree-item.js';
import type { BodyPieces } from './response.js';

/** Files of an archive that are opened and prefetched ahead of the one being sent. */
export const archiveFilesAheadCountMax = 16;

/** A file of a tree, whose hash need not be known. */
export interface ArchivedFile extends Omit<FileItem, 'digest'> {
  readonly digest: Pick<Digest, 'size'>;
}

type Item<File = ArchivedFile> = File | SymlinkItem | EmptyDirectoryItem;

/**
 * Yields the archive in pieces that the caller owns. Never ends early without an error: throws if a file cannot be
 * read, and `canceled` on abort. Stopping the iteration closes all open files. Empty files are not opened.
 */
export async function* tarArchive<File extends ArchivedFile>(
  items: AsyncIterable<Item<File>>,
  open: (file: File) => Promise<BodyPieces>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const archive = pack();
  // The loop below throws the archive's errors. Without a listener, they would crash the process.
  archive.on('error', () => {});
  const packing = packItems(archive, openAhead(items, open), signal).catch((error: Error) => {
    archive.destroy(error);
  });
  try {
    let pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of archive as AsyncIterable<Uint8Array>) {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes < fileLimits.archivePieceBytes) continue;
      yield concatBytes(pieces);
      pieces = [];
      bytes = 0;
    }
    if (bytes > 0) yield concatBytes(pieces);
  } finally {
    // Leaving the loop destroys the archive, which ends the packing.
    await packing;
  }
}

/** Computes the archive's size without reading any file. */
export async function archiveBytes(items: AsyncIterable<Item>): Promise<number> {
  const heads = pack();
  let bytes = 0;
  heads.on('data', (piece) => {
    bytes += (piece as Uint8Array).length;
  });
  for await (const item of items) {
    await new Promise((resolve) => heads.entry({ ...headersOf(item), size: 0 }, '', resolve));
    if (item.kind === 'file') bytes += Math.ceil(item.digest.size / blockBytes) * blockBytes;
  }
  heads.finalize();
  await once(heads, 'end');
  return bytes;
}

const blockBytes = 512;

async function packItems(archive: Pack, entries: AsyncIterable<OpenEntry>, signal: AbortSignal): Promise<void> {
  for await (const { item, pieces } of entries) await packItem(archive, item, pieces, signal);
  archive.finalize();
}

async function packItem(archive: Pack, item: Item, pieces: BodyPieces | undefined, signal: AbortSignal): Promise<void> {
  let onPacked: (error?: Error | null) => void = () => {};
  const packed = new Promise<void>((resolve, reject) => {
    onPacked = (error) => (error ? reject(error) : resolve());
  });
  packed.catch(() => {});
  const entry = archive.entry(headersOf(item), onPacked);
  entry.on('error', () => {});
  for (let piece = await pieces?.next(); piece !== undefined; piece = await pieces?.next()) {
    if (!entry.write(piece)) await drained(entry);
    if (entry.destroyed) break;
  }
  if (signal.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
  entry.end(null);
  await packed;
}

/** Resolves when the stream drains or closes. */
function drained(stream: ReturnType<Pack['entry']>): Promise<void> {
  if (stream.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    function done(): void {
      stream.off('drain', done);
      stream.off('close', done);
      resolve();
    }
    stream.on('drain', done);
    stream.on('close', done);
  });
}

function headersOf(item: Item): Partial<Header> & Pick<Header, 'name'> {
  const always = { mtime: epoch, uid: 0, gid: 0 };
  switch (item.kind) {
    case 'file':
      return { ...always, ...timeOf(item), type: 'file', name: item.path, mode: modeOf(item), size: item.digest.size };
    case 'directory':
      return { ...always, type: 'directory', name: `${item.path}/`, mode: 0o755 };
    case 'symlink': {
      // The packer adds a pax header based on the name alone, so request one for a non-ASCII link target.
      const pax = Buffer.byteLength(item.target) === item.target.length ? {} : { pax: {} };
      return { ...always, type: 'symlink', name: item.path, mode: 0o777, linkname: item.target, ...pax };
    }
  }
}

/** The packer supports times from 1970 to 2038. Others go into a pax header. */
function timeOf({ modifiedAt }: ArchivedFile): Partial<Header> {
  if (modifiedAt === undefined) return {};
  const seconds = Math.floor(modifiedAt / 1000);
  return seconds >= 0 && seconds < 2 ** 31 ? { mtime: dateAt(modifiedAt) } : { pax: { mtime: String(seconds) } };
}

function modeOf({ executable, readonly }: ArchivedFile): number {
  return (readonly ? 0o444 : 0o644) | (executable ? 0o111 : 0);
}

/** `pieces` is undefined unless the entry is a non-empty file. */
interface OpenEntry {
  readonly item: Item;
  readonly pieces: BodyPieces | undefined;
}

interface Waiting {
  readonly item: Item;
  readonly opening: Promise<BodyPieces> | undefined;
}

/** Yields the entries in order while prefetching the next files. Closes each file when the next entry is requested. */
async function* openAhead<File extends ArchivedFile>(
  items: AsyncIterable<Item<File>>,
  open: (file: File) => Promise<BodyPieces>,
): AsyncGenerator<OpenEntry, void, undefined> {
  const source = items[Symbol.asyncIterator]();
  const waiting: Waiting[] = [];
  let ended = false;
  try {
    for (;;) {
      while (!ended && waiting.length < archiveFilesAheadCountMax) {
        const { done, value: item } = await source.next();
        if (done) ended = true;
        else waiting.push({ item, opening: beginOpening(item, open) });
      }
      const [next] = waiting;
      if (next === undefined) return;
      const { item, opening } = next;
      yield { item, pieces: await opening };
      await close(opening);
      waiting.shift();
    }
  } finally {
    await source.return?.();
    await Promise.all(waiting.map(({ opening }) => close(opening)));
  }
}

function beginOpening<File extends ArchivedFile>(
  item: Item<File>,
  open: (file: File) => Promise<BodyPieces>,
): Promise<BodyPieces> | undefined {
  if (item.kind !== 'file' || item.digest.size === 0) return undefined;
  const opening = open(item);
  // The error surfaces when this file is reached.
  opening.catch(() => {});
  return opening;
}

async function close(opening: Promise<BodyPieces> | undefined): Promise<void> {
  const file = await opening?.catch(() => undefined);
  await file?.close();
}
