// Finds the chunks of a byte range for random reads. It searches manifest nodes in their stored bytes, so a node that is not
// cached costs only its read. Each thread caches nodes, by default only of long manifests. The cache is keyed by content and is
// never stale, but it hides the loss of a node: code that checks or copies a manifest must use `ManifestReader`.

import { type BlobHash, formatHash, hashKey, toDigest, toHash } from '../../base/digest.js';
import { damagedContent } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { withBuffer } from '../../base/node/buffers.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import type { Manifest } from './manifest-builder.js';
import { EncodedNode } from './manifest-node.js';
import { type PlacedChunk, readManifestNode } from './manifest-reader.js';

/** Memory per thread for the manifest nodes of random reads: those of about 100 GiB. A short manifest is cached only for a file's reads in one step. */
const cachedManifestBytesMax = 16 * mib;
const cachedManifestChunksCountMin = 32;
const nodeOverheadBytes = 1024;
/** A full cache admits one of this many long leaves, because replacing one costs more than reading it. Prime, so that no short cycle of reads is left out. */
const leafMissesPerAdmission = 61;
/** The rows that one search may follow. A client can store a manifest with millions of chunks in a short range. */
export const locatedRowsCountMax = 256;

export type LocatedChunk = Pick<PlacedChunk, 'digest' | 'offset'>;

/** A node, as its parent describes it. */
interface Subtree {
  readonly hash: BlobHash;
  readonly offset: number;
  readonly bytes: number;
  /** Undefined for the root. */
  readonly level: number | undefined;
}

let isFull = false;
let leafMisses = 0;
const recent = boundedMap<string, EncodedNode>(
  cachedManifestBytesMax,
  ({ source }) => nodeOverheadBytes + source.length,
  () => {
    isFull = true;
  },
);

/** Shared by all synchronous reads of nodes. */
const nodeScratch = new Uint8Array(protocolLimits.manifestNodeBytesMax);

/**
 * The chunks that overlap the range, in order. Undefined if they are too many, so that the caller must use `ManifestReader`.
 * Throws `corrupt` for a node that is missing or does not fit its parent.
 */
export async function locateChunks(
  store: Pick<BlobStore, 'open'>,
  manifest: Manifest,
  range: ByteRange,
  cachesNodes = manifest.chunkCount >= cachedManifestChunksCountMin,
): Promise<LocatedChunk[] | undefined> {
  const search = new ChunkSearch(manifest, range, cachesNodes);
  for (let hash = search.advance(); hash !== undefined; hash = search.advance()) {
    await withBuffer(nodeScratch.length, async (scratch) =>
      search.supply(await readManifestNode(store, hash, scratch)),
    );
  }
  return search.chunks;
}

/** A synchronous `locateChunks`, which caches all nodes. Undefined if the caller must use that function. */
export function locateChunksNow(
  store: Pick<BlobStore, 'readNow'>,
  manifest: Manifest,
  range: ByteRange,
): LocatedChunk[] | undefined {
  const search = new ChunkSearch(manifest, range, true);
  for (let hash = search.advance(); hash !== undefined; hash = search.advance()) {
    const length = store.readNow?.(hash, nodeScratch);
    if (length === undefined) return undefined;
    search.supply(nodeScratch.subarray(0, length));
  }
  return search.chunks;
}

/** A breadth-first search, whose caller reads the nodes. All leaves have the same depth, so it finds the chunks in order. */
class ChunkSearch {
  readonly #chunks: LocatedChunk[] = [];
  readonly #queue: Subtree[];
  #rowsLeft = locatedRowsCountMax;

  constructor(
    { root, bytes }: Manifest,
    private readonly range: ByteRange,
    private readonly cachesNodes: boolean,
  ) {
    this.#queue = range.start < range.end ? [{ hash: root, offset: 0, bytes, level: undefined }] : [];
  }

  get chunks(): LocatedChunk[] | undefined {
    return this.#rowsLeft < 0 ? undefined : this.#chunks;
  }

  /** Searches the cached nodes. Returns the hash of the node that `supply` must get next, or undefined at the end. */
  advance(): BlobHash | undefined {
    while (this.#queue.length > 0 && this.#rowsLeft >= 0) {
      const { hash } = this.#queue[0]!;
      const node = recent.get(hashKey(hash));
      if (node === undefined) return hash;
      this.#visit(node);
    }
    return undefined;
  }

  /** Keeps no view of the bytes. */
  supply(bytes: Uint8Array): void {
    const node = new EncodedNode(bytes);
    if (this.cachesNodes) remember(this.#queue[0]!.hash, node);
    this.#visit(node);
  }

  #visit(node: EncodedNode): void {
    const subtree = this.#queue.shift()!;
    const { level, rows } = node;
    if (node.bytes !== subtree.bytes || (subtree.level ?? level) !== level) {
      throw damagedContent(`manifest node ${formatHash(subtree.hash)} does not match its parent`);
    }
    const { start, end } = this.range;
    const first = node.seek(start - subtree.offset);
    for (let { row } = first, offset = subtree.offset + first.offset; row < rows && offset < end; row++) {
      const bytes = node.bytesOf(row);
      if (offset + bytes > start) {
        if (--this.#rowsLeft < 0) return;
        const hash = toHash(new Uint8Array(node.hashOf(row)));
        if (level === 0) this.#chunks.push({ digest: toDigest(hash, bytes), offset });
        else this.#queue.push({ hash, offset, bytes, level: level - 1 });
      }
      offset += bytes;
    }
  }
}

function remember(hash: BlobHash, { level, rows, source }: EncodedNode): void {
  const isChurn = isFull && level === 0 && rows >= cachedManifestChunksCountMin;
  if (isChurn && ++leafMisses % leafMissesPerAdmission !== 0) return;
  const key = hashKey(hash);
  if (!recent.has(key)) recent.set(key, new EncodedNode(new Uint8Array(source)));
}
