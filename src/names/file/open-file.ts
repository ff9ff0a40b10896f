// One version of a file, open for reading.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { type ByteRange, resolveRange } from '../../base/range.js';
import { locateChunks } from '../../format/chunk/locate-chunks.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { encodeBranch, encodeLeaf } from '../../format/chunk/manifest-node.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';
import { readChunks } from '../../format/chunk/read-chunks.js';
import type { FileInfo } from './file-info.js';
import { type ReadFileDeps, readFile } from './read-file.js';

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
  /** Like `bytes`, in one step, for a range of at most `firstReadBytes`. It takes no hold. The result may be in `scratch`. */
  read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array>;
  /** Holds the version between several reads, until the returned function is called. */
  hold(): () => void;
  /** Returns the manifest's encoded root node. Throws `corrupt` if it is damaged or missing. */
  manifestRoot(): Promise<Uint8Array>;
}

export interface FoundVersion {
  readonly info: FileInfo;
  readonly manifest: Manifest;
}

export interface OpenFileDeps extends Pick<ReadFileDeps, 'store' | 'budget' | 'clock'> {
  /** Protects the manifest's blobs from GC until the returned function is called. */
  hold(root: BlobHash): () => void;
}

export function openFile({ info, manifest }: FoundVersion, { store, budget, clock, hold }: OpenFileDeps): OpenFile {
  return {
    info,
    hold: () => hold(manifest.root),
    read: async (range, scratch) => readChunks(store, await locateChunks(store, manifest, range, true), range, scratch),
    async manifestRoot() {
      const node = await loadManifestNode(store, manifest.root);
      return 'chunks' in node ? encodeLeaf(node.chunks) : encodeBranch(node.level, node.children);
    },
    bytes(range = { start: 0, end: info.size }, { signal, recycles, readPiece } = {}) {
      resolveRange(info.size, range.start, range.end - range.start);
      const pieces = readFile({ store, budget, clock, manifest, range, signal, recycles, readPiece });
      return holding(pieces, () => hold(manifest.root));
    },
  };
}

/** `OpenFile.read`, with a hold if it takes long. */
export async function readHeldIfSlow(
  file: OpenFile,
  range: ByteRange,
  scratch: Uint8Array,
  clock: Clock,
): Promise<Uint8Array> {
  let release = () => {};
  const cancelHold = clock.after(unheldReadMillisecondsMax, () => {
    release = file.hold();
  });
  try {
    return await file.read(range, scratch);
  } finally {
    cancelHold();
    release();
  }
}

/** Yields the pieces, keeping a GC hold from the first read until the iteration ends. */
async function* holding(pieces: AsyncGenerator<Uint8Array>, hold: () => () => void): AsyncGenerator<Uint8Array> {
  const release = hold();
  try {
    yield* pieces;
  } finally {
    release();
  }
}
