// Splits a byte stream into chunks (fixed-size or content-defined), stores them, and builds their manifest. Each chunk
// is buffered, so that it is written only if the store lacks it. If memory is short or the chunk is too large, it is
// spilled as it arrives. Each chunk's SHA-256 is computed in the same pass, and writes overlap with buffering.

import { createHash, type Hash } from 'node:crypto';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { assert } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { digestChunk } from '../../format/chunk/chunk.js';
import { type Chunking, createCutter } from '../../format/chunk/chunking.js';
import { StreamCutter } from '../../format/chunk/cutter.js';
import { type Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import { ChunkBuffer } from './chunk-buffer.js';
import type { ChunkSpill } from './chunk-spill.js';

/** Chunk writes in flight per upload while the next chunk is received. */
const chunkWritesInFlightCountMax = 4;

export interface ChunkWriterDeps {
  readonly store: Pick<BlobStore, 'stat' | 'write'>;
  readonly chunking: Chunking;
  readonly budget: ByteBudget;
  readonly openSpill: () => Promise<ChunkSpill>;
  /** Holds the file's earlier chunks, when an upload is resumed. */
  readonly builder?: ManifestBuilder | undefined;
}

/** The chunk being received. */
interface OpenChunk {
  readonly sha256: Hash;
  readonly buffer: ChunkBuffer;
  spill: ChunkSpill | undefined;
  size: number;
}

/** Calls must not overlap. After a failure, only `discard` may be called. */
export class ChunkWriter {
  readonly #cutter: StreamCutter;
  readonly #builder: ManifestBuilder;
  readonly #writes: Promise<void>[] = [];
  #open: OpenChunk | undefined;
  /** The buffer of a stored chunk, kept for reuse to avoid an allocation. */
  #idleBuffer: ChunkBuffer | undefined;

  constructor(private readonly deps: ChunkWriterDeps) {
    this.#cutter = new StreamCutter(createCutter(deps.chunking));
    this.#builder = deps.builder ?? new ManifestBuilder(deps.store);
  }

  /** Holds all complete chunks so far. They are durable after `settle`. */
  get builder(): ManifestBuilder {
    return this.#builder;
  }

  /** The number of bytes after the last complete chunk. */
  get openBytes(): number {
    return (this.#open?.size ?? 0) + this.#cutter.rest().length;
  }

  /** SHA-256 of the bytes after the last complete chunk. */
  openSha256(): Uint8Array {
    const sha256 = this.#open?.sha256.copy() ?? createHash('sha256');
    return sha256.update(this.#cutter.rest()).digest();
  }

  /** The bytes after the last complete chunk, starting at `position`, which must be past any spilled bytes. */
  openBytesFrom(position: number): Uint8Array[] {
    const { buffer, spill, size } = this.#open ?? { buffer: undefined, spill: undefined, size: 0 };
    assert(spill === undefined || position >= size, 'spilled bytes are not in memory');
    const rest = this.#cutter.rest().subarray(Math.max(0, position - size));
    return buffer === undefined ? [rest] : [buffer.bytes.subarray(Math.min(position, buffer.bytes.length)), rest];
  }

  /** The caller may reuse `bytes` once this resolves. */
  async take(bytes: Uint8Array): Promise<void> {
    for (const { bytes: piece, ends } of this.#cutter.push(bytes)) {
      await this.#append(piece);
      if (ends) await this.#endChunk();
    }
  }

  /** Resolves when all complete chunks are durable. */
  async settle(): Promise<void> {
    await Promise.all(this.#writes);
    this.#writes.length = 0;
  }

  /** Completes the last chunk and the manifest. Resolves when both, and all earlier chunks, are durable. */
  async finish(): Promise<Manifest> {
    await this.#append(this.#cutter.rest());
    if (this.#open !== undefined) await this.#endChunk();
    const [manifest] = await Promise.all([this.#builder.finish(), this.settle()]);
    this.#releaseIdleBuffer();
    return manifest;
  }

  /** Drops the open chunk and waits for in-flight writes. Chunks already stored are not deleted. */
  async discard(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    open?.buffer.release();
    await open?.spill?.discard();
    await Promise.allSettled(this.#writes);
    this.#releaseIdleBuffer();
  }

  async #append(bytes: Uint8Array): Promise<void> {
    if (bytes.length === 0) return;
    this.#open ??= this.#openChunk();
    const open = this.#open;
    open.sha256.update(bytes);
    open.size += bytes.length;
    while (open.spill === undefined) {
      if (open.buffer.append(bytes)) return;
      if (this.#idleBuffer !== undefined) this.#releaseIdleBuffer();
      else if (this.#writes.length > 0 && open.size <= fileLimits.bufferedChunkBytesMax) await this.#writes.shift();
      else await this.#spill(open);
    }
    await open.spill.append(bytes);
  }

  #openChunk(): OpenChunk {
    const buffer = this.#idleBuffer ?? new ChunkBuffer(this.deps.budget);
    this.#idleBuffer = undefined;
    return { sha256: createHash('sha256'), buffer, spill: undefined, size: 0 };
  }

  #releaseIdleBuffer(): void {
    this.#idleBuffer?.release();
    this.#idleBuffer = undefined;
  }

  async #spill(open: OpenChunk): Promise<void> {
    const spill = await this.deps.openSpill();
    open.spill = spill;
    await spill.append(open.buffer.bytes);
    open.buffer.release();
  }

  async #endChunk(): Promise<void> {
    const open = this.#open!;
    const isFull = this.#writes.length >= chunkWritesInFlightCountMax;
    if (open.spill === undefined && isFull) await this.#writes.shift();
    // From here on `discard` must not release the buffer, since it is still being written.
    this.#open = undefined;
    const digest = open.spill === undefined ? digestChunk(open.buffer.bytes) : await open.spill.finish();
    const chunk: Chunk = { digest, sha256: new Uint8Array(open.sha256.digest()) };
    if (open.spill === undefined) this.#store(chunk, open.buffer);
    await this.#builder.add(chunk);
  }

  #store({ digest }: Chunk, buffer: ChunkBuffer): void {
    const write = this.#write(digest, buffer);
    // The error surfaces where the write is awaited. Until then, avoid an unhandled rejection.
    write.catch(() => {});
    this.#writes.push(write);
  }

  async #write(digest: Chunk['digest'], buffer: ChunkBuffer): Promise<void> {
    const { store } = this.deps;
    try {
      // Skip the lookup for a small chunk: the store deduplicates the write anyway.
      const isSmall = digest.size <= storeLimits.packedBlobBytesMax;
      const [held] = isSmall ? [] : await store.stat([digest.hash], { intent: 'hold', precedesWrite: true });
      if (held === undefined) await store.write(buffer.bytes, { expect: digest, isVerified: true, collectable: true });
    } finally {
      buffer.clear();
      this.#releaseIdleBuffer();
      this.#idleBuffer = buffer;
    }
  }
}
