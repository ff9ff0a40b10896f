// A tree as a tar archive. The same tree always makes the same bytes. Times are the tree's in whole seconds, or zero; owners are
// root. Modes say what a tree knows of its files: all can be read, and some executed or written. Only empty directories have an
// entry. Long names and those that are not ASCII stand in pax headers. The next files are opened while one is sent; the memory
// that they take is bounded.

import { once } from 'node:events';
import { type Header, type Pack, pack } from 'tar-stream';
import type { BlobHandle, BlobStore } from '../../../base/blob-store.js';
import { concatBytes } from '../../../base/bytes.js';
import { dateAt, epoch } from '../../../base/clock.js';
import { type Digest, formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { FileItem, TreeItem } from '../../../format/tree/tree-item.js';
import { ReadAhead, type ReadAheadDeps } from '../../flow/read-ahead.js';

/** Goes up when the same tree makes other bytes than before. */
export const archiveVersion = 1;

/**
 * The archive in pieces, which stay valid. Fails when something cannot be read, and never just ends early: `not_found` when a
 * file's blob is gone, `canceled` when the signal has aborted. Leaving the loop closes what is open.
 */
export async function* archiveItems(
  store: BlobStore,
  items: AsyncIterable<TreeItem>,
  signal: AbortSignal,
  memory: ReadAheadDeps,
): AsyncGenerator<Uint8Array, void, undefined> {
  const archive = pack();
  // The loop below throws the errors of the archive; a stream without a listener for them would end the process.
  archive.on('error', () => {});
  const packing = packItems(archive, openAhead(store, items, signal, memory), signal).catch((error: Error) => {
    archive.destroy(error);
  });
  try {
    let pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of archive as AsyncIterable<Uint8Array>) {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes < limits.archivePieceBytes) continue;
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

/** How long the archive of these entries will be. */
export async function archiveBytes(items: AsyncIterable<TreeItem>): Promise<number> {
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

async function packItem(
  archive: Pack,
  item: TreeItem,
  pieces: ReadAhead | undefined,
  signal: AbortSignal,
): Promise<void> {
  let onPacked: (error?: Error | null) => void = () => {};
  const packed = new Promise<void>((resolve, reject) => {
    onPacked = (error) => (error ? reject(error) : resolve());
  });
  packed.catch(() => {});
  const entry = archive.entry(headersOf(item), onPacked);
  entry.on('error', () => {});
  for (let piece = await pieces?.next(); piece !== undefined; piece = await pieces?.next()) {
    if (!entry.write(piece)) await taken(entry);
    if (entry.destroyed) break;
  }
  if (signal.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
  entry.end(null);
  await packed;
}

/** Resolves when a stream has taken what was written, or is gone. */
function taken(stream: ReturnType<Pack['entry']>): Promise<void> {
  if (stream.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    function goOn(): void {
      stream.off('drain', goOn);
      stream.off('close', goOn);
      resolve();
    }
    stream.on('drain', goOn);
    stream.on('close', goOn);
  });
}

function headersOf(item: TreeItem): Partial<Header> & Pick<Header, 'name'> {
  const always = { mtime: epoch, uid: 0, gid: 0 };
  switch (item.kind) {
    case 'file':
      return { ...always, ...timeOf(item), type: 'file', name: item.path, mode: modeOf(item), size: item.digest.size };
    case 'directory':
      return { ...always, type: 'directory', name: `${item.path}/`, mode: 0o755 };
    case 'symlink': {
      // The packer decides on a pax header by the name alone, so a target that is not ASCII has to ask for one.
      const pax = Buffer.byteLength(item.target) === item.target.length ? {} : { pax: {} };
      return { ...always, type: 'symlink', name: item.path, mode: 0o777, linkname: item.target, ...pax };
    }
  }
}

/** The packer writes times from 1970 to 2038; others stand in a pax header. */
function timeOf({ modifiedAt }: FileItem): Partial<Header> {
  if (modifiedAt === undefined) return {};
  const seconds = Math.floor(modifiedAt / 1000);
  return seconds >= 0 && seconds < 2 ** 31 ? { mtime: dateAt(modifiedAt) } : { pax: { mtime: String(seconds) } };
}

function modeOf({ executable, readonly }: FileItem): number {
  return (readonly ? 0o444 : 0o644) | (executable ? 0o111 : 0);
}

/** An entry whose turn has come; `pieces` are a file's bytes, absent when there are none. */
interface OpenEntry {
  readonly item: TreeItem;
  readonly pieces: ReadAhead | undefined;
}

interface OpenFile {
  readonly handle: BlobHandle;
  readonly pieces: ReadAhead;
}

interface Waiting {
  readonly item: TreeItem;
  readonly opening: Promise<OpenFile> | undefined;
}

/** The entries in order, while the files of the next ones are being opened. Closes each file when the next entry is asked for. */
async function* openAhead(
  store: BlobStore,
  items: AsyncIterable<TreeItem>,
  signal: AbortSignal,
  memory: ReadAheadDeps,
): AsyncGenerator<OpenEntry, void, undefined> {
  const source = items[Symbol.asyncIterator]();
  const waiting: Waiting[] = [];
  let ended = false;
  try {
    for (;;) {
      while (!ended && waiting.length < limits.archiveFilesAheadCountMax) {
        const { done, value: item } = await source.next();
        if (done) ended = true;
        else waiting.push({ item, opening: beginOpening(store, item, signal, memory) });
      }
      const [next] = waiting;
      if (next === undefined) return;
      const { item, opening } = next;
      yield { item, pieces: (await opening)?.pieces };
      await close(opening);
      waiting.shift();
    }
  } finally {
    await source.return?.();
    await Promise.all(waiting.map(({ opening }) => close(opening)));
  }
}

function beginOpening(
  store: BlobStore,
  item: TreeItem,
  signal: AbortSignal,
  memory: ReadAheadDeps,
): Promise<OpenFile> | undefined {
  if (item.kind !== 'file' || item.digest.size === 0) return undefined;
  const opening = openFile(store, item.digest, signal, memory);
  // A failure is thrown when the file's turn comes.
  opening.catch(() => {});
  return opening;
}

async function openFile(
  store: BlobStore,
  digest: Digest,
  signal: AbortSignal,
  { budget, clock }: ReadAheadDeps,
): Promise<OpenFile> {
  const handle = await store.open(digest.hash);
  if (handle?.digest.size !== digest.size) {
    await handle?.close();
    throw new CairnError('not_found', `there is no blob ${formatHash(digest.hash)} of ${digest.size} bytes`);
  }
  return { handle, pieces: new ReadAhead(handle, [{ start: 0, end: digest.size }], signal, { budget, clock }) };
}

async function close(opening: Promise<OpenFile> | undefined): Promise<void> {
  const file = await opening?.catch(() => undefined);
  await file?.pieces.settle();
  await file?.handle.close();
}
