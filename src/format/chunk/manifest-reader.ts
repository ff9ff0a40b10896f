// Reads a manifest's chunks from a store, by byte range or from an index. It reads only the nodes that it needs and
// checks each against its parent. A missing or mismatched node is `corrupt`: whatever the cause, the file is damaged.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { damagedContent, lostContent, rethrowAsLost } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Chunk } from './chunk.js';
import type { Manifest } from './manifest-builder.js';
import { decodeManifestNode, type ManifestNode } from './manifest-node.js';

export interface PlacedChunk extends Chunk {
  /** Zero-based. */
  readonly index: number;
  /** The chunk's offset in the file. */
  readonly offset: number;
}

/** The first chunk index and file offset of a subtree. */
interface Position {
  readonly index: number;
  readonly offset: number;
}

const start: Position = { index: 0, offset: 0 };

export class ManifestReader {
  constructor(
    private readonly store: Pick<BlobStore, 'open'>,
    private readonly manifest: Manifest,
  ) {}

  /** Yields the chunks that overlap the range, in order. */
  chunksIn(range: ByteRange): AsyncGenerator<PlacedChunk> {
    if (range.start >= range.end) return none();
    return this.#below(
      this.manifest,
      start,
      undefined,
      ({ offset }, bytes) => offset < range.end && offset + bytes > range.start,
    );
  }

  /** Yields the chunks starting at `index`. */
  chunksFrom(index: number): AsyncGenerator<PlacedChunk> {
    return this.#below(this.manifest, start, undefined, (at, _bytes, count) => at.index + count > index);
  }

  /** Yields the wanted chunks of a subtree. Nodes without any are not read. */
  async *#below(
    { root, bytes, chunkCount }: Manifest,
    position: Position,
    level: number | undefined,
    wants: (at: Position, bytes: number, chunkCount: number) => boolean,
  ): AsyncGenerator<PlacedChunk> {
    const node = await loadManifestNode(this.store, root);
    if (node.bytes !== bytes || node.chunkCount !== chunkCount || (level ?? node.level) !== node.level) {
      throw damagedContent(`manifest node ${formatHash(root)} does not match its parent`);
    }
    if (level === undefined && 'children' in node && node.children.length < 2) {
      throw damagedContent(`manifest root ${formatHash(root)} has only one child`);
    }
    let { index, offset } = position;
    if ('chunks' in node) {
      for (const chunk of node.chunks) {
        if (wants({ index, offset }, chunk.digest.size, 1)) yield { index, offset, ...chunk };
        index += 1;
        offset += chunk.digest.size;
      }
      return;
    }
    let isFirst = true;
    for (const part of node.children) {
      if (wants({ index, offset }, part.bytes, part.chunkCount)) {
        // If the store serves nodes and small chunks from memory, a long read would otherwise never yield.
        if (!isFirst) await yieldTurn();
        isFirst = false;
        const child = { root: part.node, bytes: part.bytes, chunkCount: part.chunkCount };
        yield* this.#below(child, { index, offset }, node.level - 1, wants);
      }
      index += part.chunkCount;
      offset += part.bytes;
    }
  }
}

async function* none(): AsyncGenerator<PlacedChunk> {}

/** Throws `corrupt` if the blob is missing, damaged or not a manifest node. */
export async function loadManifestNode(store: Pick<BlobStore, 'open'>, hash: BlobHash): Promise<ManifestNode> {
  return decodeManifestNode(await readManifestNode(store, hash));
}

/** Like `loadManifestNode`, without decoding the bytes. They may be in `scratch`. */
export async function readManifestNode(
  store: Pick<BlobStore, 'open'>,
  hash: BlobHash,
  scratch?: Uint8Array,
): Promise<Uint8Array> {
  const handle = await store.open(hash);
  if (handle === undefined) throw lostContent(`manifest node ${formatHash(hash)} is missing`);
  try {
    const { size } = handle.digest;
    if (size > protocolLimits.manifestNodeBytesMax) {
      throw damagedContent(`${formatHash(hash)} is too large for a manifest node: ${size} bytes`);
    }
    return await handle.read({ start: 0, end: size }, scratch);
  } catch (error) {
    // GC may delete the replicas of an open blob on other nodes.
    return rethrowAsLost(error, `manifest node ${formatHash(hash)}`);
  } finally {
    await handle.close();
  }
}
