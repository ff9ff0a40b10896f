// Cuts a stream into chunks, stores them, and builds their manifest. A chunk is gathered in
// memory, so that it is written only if the store does not have it yet. If memory is short, or
// the chunk too large, its bytes are passed on as they come. The SHA-256 of each chunk is
// computed in the same pass. Some chunks are on their way to the disk while the next is gathered.

import { createHash, type Hash } from 'node:crypto';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { BlobStore } from '../../base/blob-store.js';
import { assert } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { digestChunk } from '../../format/chunk/chunk.js';
import { type Chunking, createCutter } from '../../format/chunk/chunking.js';
import { StreamCutter } from '../../format/chunk/cutter.js';
import { type Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import { ChunkBuffer } from './chunk-buffer.js';
import type { ChunkSpill } from './chunk-spill.js';

export interface ChunkWriterDeps {
  readonly store: Pick<BlobStore, 'stat' | 'write'>;
  readonly chunking: Chunking;
  readonly budget: ByteBudget;
  readonly openSpill: () => Promise<ChunkSpill>;
  /** Has the file's earlier chunks, if there are any. */
  readonly builder?: ManifestBuilder | undefined;
}

/** The chunk that is coming in. */
interface OpenChunk {
  readonly sha256: Hash;
  readonly buffer: ChunkBuffer;
  spill: ChunkSpill | undefined;
  size: number;
}

/** Calls must not overlap. After a failure, only `discard` may be called. */
export class ChunkWriter {
  readonly #deps: ChunkWriterDeps;
  readonly #cutter: StreamCutter;
  readonly #builder: ManifestBuilder;
  readonly #writes: Promise<void>[] = [];
  #open: OpenChunk | undefined;
  /** The buffer of a stored chunk, kept for another one, since new memory costs more. */
  #spare: ChunkBuffer | undefined;

  constructor(deps: ChunkWriterDeps) {
    this.#deps = deps;
    this.#cutter = new StreamCutter(createCutter(deps.chunking));
    this.#builder = deps.builder ?? new ManifestBuilder(deps.store);
  }

  /** Has all whole chunks of the file so far. They are durable after `settle`. */
  get builder(): ManifestBuilder {
    return this.#builder;
  }

  /** How many bytes came after the last whole chunk. */
  get openBytes(): number {
    return (this.#open?.size ?? 0) + this.#cutter.rest().length;
  }

  /** SHA-256 of the bytes after the last whole chunk. */
  openSha256(): Uint8Array {
    const sha256 = this.#open?.sha256.copy() ?? createHash('sha256');
    return sha256.update(this.#cutter.rest()).digest();
  }

  /** The bytes after the last whole chunk, from `position` on. Spilled bytes are not in memory and cannot be asked for. */
  openBytesFrom(position: number): Uint8Array[] {
    const { buffer, spill, size } = this.#open ?? { buffer: undefined, spill: undefined, size: 0 };
    assert(spill === undefined || position >= size, 'spilled bytes are not in memory');
    const rest = this.#cutter.rest().subarray(Math.max(0, position - size));
    return buffer === undefined ? [rest] : [buffer.bytes.subarray(Math.min(position, buffer.bytes.length)), rest];
  }

  /** The bytes may change when this resolves. */
  async take(bytes: Uint8Array): Promise<void> {
    for (const { bytes: piece, ends } of this.#cutter.push(bytes)) {
      await this.#gather(piece);
      if (ends) await this.#endChunk();
    }
  }

  /** Resolves when all whole chunks are durable. */
  async settle(): Promise<void> {
    await Promise.all(this.#writes);
    this.#writes.length = 0;
  }

  /** Ends the last chunk and the manifest. Resolves when all chunks and the manifest are durable. */
  async finish(): Promise<Manifest> {
    await this.#gather(this.#cutter.rest());
    if (this.#open !== undefined) await this.#endChunk();
    const [manifest] = await Promise.all([this.#builder.finish(), this.settle()]);
    this.#dropSpare();
    return manifest;
  }

  /** Ends the work under way. Chunks that are stored stay. */
  async discard(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    open?.buffer.release();
    await open?.spill?.discard();
    await Promise.allSettled(this.#writes);
    this.#dropSpare();
  }

  async #gather(bytes: Uint8Array): Promise<void> {
    if (bytes.length === 0) return;
    this.#open ??= this.#openChunk();
    const open = this.#open;
    open.sha256.update(bytes);
    open.size += bytes.length;
    while (open.spill === undefined) {
      if (open.buffer.append(bytes)) return;
      if (this.#spare !== undefined) this.#dropSpare();
      else if (this.#writes.length > 0 && open.size <= limits.bufferedChunkBytesMax) await this.#writes.shift();
      else await this.#spill(open);
    }
    await open.spill.append(bytes);
  }

  #openChunk(): OpenChunk {
    const buffer = this.#spare ?? new ChunkBuffer(this.#deps.budget);
    this.#spare = undefined;
    return { sha256: createHash('sha256'), buffer, spill: undefined, size: 0 };
  }

  #dropSpare(): void {
    this.#spare?.release();
    this.#spare = undefined;
  }

  async #spill(open: OpenChunk): Promise<void> {
    const spill = await this.#deps.openSpill();
    open.spill = spill;
    await spill.append(open.buffer.bytes);
    open.buffer.release();
  }

  async #endChunk(): Promise<void> {
    const open = this.#open!;
    const isFull = this.#writes.length >= limits.chunkWritesInFlightCountMax;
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
    // A failure is thrown where the write is awaited; until then it must not count as unhandled.
    write.catch(() => {});
    this.#writes.push(write);
  }

  async #write(digest: Chunk['digest'], buffer: ChunkBuffer): Promise<void> {
    const { store } = this.#deps;
    try {
      // A small one is not worth the question: the store writes it only if it does not have it.
      const isSmall = digest.size <= limits.packedBlobBytesMax;
      const [held] = isSmall ? [] : await store.stat([digest.hash], { intent: 'hold' });
      if (held === undefined) await store.write(buffer.bytes, { expect: digest, collectable: true });
    } finally {
      buffer.clear();
      this.#dropSpare();
      this.#spare = buffer;
    }
  }
}
