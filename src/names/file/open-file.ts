// One version of a file, open for reading.

import type { BlobHash } from '../../base/digest.js';
import { type ByteRange, resolveRange } from '../../base/range.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { encodeBranch, encodeLeaf } from '../../format/chunk/manifest-node.js';
import { loadManifestNode } from '../../format/chunk/manifest-reader.js';
import type { FileInfo } from './file-info.js';
import { type ReadFileDeps, readFile } from './read-file.js';

export interface FileReadOptions {
  /** Ends the reading with `canceled`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The caller does not use a piece any more when it asks for the next, so
   * the memory can be used again. Otherwise the pieces belong to the caller.
   */
  readonly recycles?: true | undefined;
}

/** New versions do not change what it reads, and a deletion does not disturb a read that has begun. */
export interface OpenFile {
  readonly info: FileInfo;
  /** The bytes of a range that lies inside the file; without a range, all bytes. Fails with `corrupt` if chunks are damaged or gone. */
  bytes(range?: ByteRange, options?: FileReadOptions): AsyncGenerator<Uint8Array>;
  /** The encoded root node of the manifest. Fails with `corrupt` if it is damaged or gone. */
  manifestRoot(): Promise<Uint8Array>;
}

export interface FoundVersion {
  readonly info: FileInfo;
  readonly manifest: Manifest;
}

export interface OpenFileDeps extends Pick<ReadFileDeps, 'store' | 'budget' | 'clock'> {
  /** Keeps what the manifest with this root needs, until the returned function is called. */
  hold(root: BlobHash): () => void;
}

export function openFile({ info, manifest }: FoundVersion, { store, budget, clock, hold }: OpenFileDeps): OpenFile {
  return {
    info,
    async manifestRoot() {
      const node = await loadManifestNode(store, manifest.root);
      return 'chunks' in node ? encodeLeaf(node.chunks) : encodeBranch(node.level, node.parts);
    },
    bytes(range = { start: 0, end: info.size }, { signal, recycles } = {}) {
      resolveRange(info.size, range.start, range.end - range.start);
      const pieces = readFile({ store, budget, clock, manifest, range, signal, recycles });
      return holding(pieces, () => hold(manifest.root));
    },
  };
}

/** Passes pieces on. From the first until the last, what they need is not collected. */
async function* holding(pieces: AsyncGenerator<Uint8Array>, hold: () => () => void): AsyncGenerator<Uint8Array> {
  const release = hold();
  try {
    yield* pieces;
  } finally {
    release();
  }
}
