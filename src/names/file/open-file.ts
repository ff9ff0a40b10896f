// One version of a file, open for reading.

import type { Eventual } from '../../base/async/eventual.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { BlobHash } from '../../base/digest.js';
import { fileLimits } from '../../base/limits/file.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { storeLimits } from '../../base/limits/store.js';
import { rangeScratchBytes } from '../../base/node/buffer-pair.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import { type ByteRange, resolveRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type LocatedChunk, locateChunks, locateChunksNow } from '../../format/chunk/locate-chunks.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { encodeBranch, encodeLeaf } from '../../format/chunk/manifest-node.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';
import { readChunks, readChunksNow } from '../../format/chunk/read-chunks.js';
import type { FileInfo } from './file-info.js';
import { prefetchOf, type ReadFileDeps, readFile } from './read-file.js';

/** A GC hold costs more than a short read from a disk, so only a slow read takes one. */
const unheldReadMillisecondsMax = 20;

export interface FileReadOptions extends Pick<ReadFileDeps, 'readPiece'> {
  /** Aborts the read with `canceled`. */
  readonly signal?: AbortSignal | undefined;
  /** Allows buffer reuse: a piece is valid only until the next is requested. Otherwise the caller owns each piece. */
  readonly recycles?: true | undefined;
}

/** Unaffected by new versions. A read that has started also survives the file's deletion. */
export interface OpenFile {
  readonly info: FileInfo;
  /** Reads a range within the file, by default all of it. Throws `corrupt` if a chunk is damaged or missing. */
  bytes(range?: ByteRange, options?: FileReadOptions): AsyncGenerator<Uint8Array>;
  /**
   * Like `bytes`, in one step, for a short range. The result may be in `scratch`. If that has `rangeScratchBytes`, a range
   * in the page cache needs no promise.
   */
  read(range: ByteRange, scratch: Uint8Array): Eventual<Uint8Array>;
  /** Holds the version between several reads, until the returned function is called. */
  hold(): () => void;
  /** Returns the manifest's encoded root node. Throws `corrupt` if it is damaged or missing. */
  manifestRoot(): Promise<Uint8Array>;
}

export interface FoundVersion {
  readonly info: FileInfo;
  readonly manifest: Manifest;
}

export interface OpenFileDeps extends Pick<ReadFileDeps, 'budget' | 'clock'> {
  readonly store: Pick<BlobStore, 'open' | 'prefetch' | 'readNow' | 'readRangeNow'>;
  /** Protects the manifest's blobs from GC until the returned function is called. */
  hold(root: BlobHash): () => void;
}

export function openFile({ info, manifest }: FoundVersion, deps: OpenFileDeps): OpenFile {
  return {
    info,
    hold: () => deps.hold(manifest.root),
    async manifestRoot() {
      const node = await loadManifestNode(deps.store, manifest.root);
      return 'chunks' in node ? encodeLeaf(node.chunks) : encodeBranch(node.level, node.children);
    },
    read: (range, scratch) => readRange(deps, manifest, range, scratch),
    bytes(range = { start: 0, end: info.size }, options = {}) {
      const { bytes, chunkCount } = manifest;
      const length = range.end - range.start;
      resolveRange(bytes, range.start, length);
      const hasFewChunks = (length / bytes) * chunkCount <= fileLimits.rangeReadsConcurrencyMax;
      const fitsOneStep = length > memoryLimits.firstReadBytes && length <= storeLimits.readBytesMax && hasFewChunks;
      return fitsOneStep && options.recycles && !options.readPiece
        ? readInOnePiece(deps, manifest, range, options)
        : readInPieces(deps, manifest, range, options);
    },
  };
}

function readRange(
  deps: OpenFileDeps,
  manifest: Manifest,
  range: ByteRange,
  scratch: Uint8Array,
): Eventual<Uint8Array> {
  const { store } = deps;
  const chunks = locateChunksNow(store, manifest, range);
  return (
    (chunks && readChunksNow(store, chunks, range, scratch)) ?? readHeldIfSlow(deps, manifest, range, scratch, chunks)
  );
}

async function readHeldIfSlow(
  deps: OpenFileDeps,
  manifest: Manifest,
  range: ByteRange,
  scratch: Uint8Array,
  located: LocatedChunk[] | undefined,
): Promise<Uint8Array> {
  const { store, clock } = deps;
  const prefetch = prefetchOf({ store, manifest, range });
  let release = () => {};
  const cancelHold = clock.after(unheldReadMillisecondsMax, () => {
    release = deps.hold(manifest.root);
  });
  try {
    if (prefetch) await prefetch.advance(range);
    const chunks = located ?? (await locateChunks(store, manifest, range, true));
    if (chunks !== undefined) return await readChunks(store, chunks, range, scratch);
    const joined = new Uint8Array(range.end - range.start);
    let at = 0;
    for await (const piece of readInPieces(deps, manifest, range, {})) {
      joined.set(piece, at);
      at += piece.length;
    }
    return joined;
  } finally {
    prefetch?.close();
    cancelHold();
    release();
  }
}

/** Waits for the disk once, if the budget allows. */
async function* readInOnePiece(
  deps: OpenFileDeps,
  manifest: Manifest,
  range: ByteRange,
  options: FileReadOptions,
): AsyncGenerator<Uint8Array> {
  const { budget } = deps;
  const length = rangeScratchBytes(range, manifest.bytes);
  throwIfCanceled(options.signal);
  if (!budget.take(length, memoryLimits.eagerBudgetBytes)) return yield* readInPieces(deps, manifest, range, options);
  const buffers = new BufferScope();
  try {
    yield readRange(deps, manifest, range, buffers.take(length));
    buffers.end(true);
  } finally {
    buffers.end(false);
    budget.give(length);
  }
}

/** Keeps a GC hold from the first read until the iteration ends. */
async function* readInPieces(
  deps: OpenFileDeps,
  manifest: Manifest,
  range: ByteRange,
  { signal, recycles, readPiece }: FileReadOptions,
): AsyncGenerator<Uint8Array> {
  const { store, budget, clock } = deps;
  const release = deps.hold(manifest.root);
  try {
    yield* readFile({ store, budget, clock, manifest, range, signal, recycles, readPiece });
  } finally {
    release();
  }
}
