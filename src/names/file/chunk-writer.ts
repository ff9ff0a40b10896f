// The receiving half of every file upload, in any thread. It cuts a byte stream into chunks, hashes each once with BLAKE3
// and once with SHA-256, and passes them to a sink in batches. It fills one buffer while the sink stores the last. A chunk
// that gets no memory is spilled: the sink receives it piece by piece.

import { createHash, type Hash, hash } from 'node:crypto';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { hashesEqual, hashOfKey } from '../../base/digest.js';
import { mib } from '../../base/units.js';
import { type Chunk, digestChunk } from '../../format/chunk/chunk.js';
import { type Chunking, createCutter } from '../../format/chunk/chunking.js';
import { StreamCutter } from '../../format/chunk/cutter.js';
import { sumOf } from '../../format/chunk/manifest-node.js';
import { ChunkBuffer } from './chunk-buffer.js';
import type { ChunkBatch, ChunkSink } from './chunk-sink.js';

/** A batch ends with the chunk that reaches one of these. Each batch costs a sync, and in a worker a message. */
const batchBytes = 3 * mib;
const batchChunksCount = 128;

export interface ChunkWriterDeps {
  readonly sink: ChunkSink;
  readonly chunking: Chunking;
  readonly budget: ByteBudget;
  /** How many bytes will follow at most, if that is known. It only saves memory. */
  readonly expectedBytes?: number | undefined;
  /** A new SHA-256, which receives all bytes. The first chunk shares its pass. */
  readonly wholeHash?: Hash | undefined;
}

/** The next bytes of a file, or at least one stored chunk that has them. */
export type FilePiece = Uint8Array | readonly Chunk[];

export function sizeOfPiece(piece: FilePiece): number {
  return piece instanceof Uint8Array ? piece.length : sumOf(piece, ({ digest }) => digest.size);
}

/** The bytes after the last complete chunk. */
export interface Tail {
  readonly size: number;
  readonly sha256: Uint8Array;
  /** Its last bytes, which the sink has not received. */
  readonly unsent: Uint8Array;
}

/** Calls must not overlap, and the last one must be `close`. After a failure, only `close` may be called. */
export class ChunkWriter {
  readonly #sink: ChunkSink;
  readonly #chunking: Chunking;
  #cutter: StreamCutter;
  readonly #budget: ByteBudget;
  readonly #wholeHash: Hash | undefined;
  #isFirstChunk = true;
  #takenBytes = 0;
  #cutBytes = 0;
  #last: Chunk | undefined;
  /** The expected bytes that no earlier buffer has taken. */
  #expectedBytes: number;
  #filling: ChunkBuffer;
  #writing: Promise<void> | undefined;
  /** Set while the open chunk is being spilled. */
  #spilled: { readonly sha256: Hash; size: number } | undefined;

  constructor({ sink, chunking, budget, wholeHash, expectedBytes = Infinity }: ChunkWriterDeps) {
    this.#wholeHash = wholeHash;
    this.#sink = sink;
    this.#chunking = chunking;
    this.#cutter = new StreamCutter(createCutter(chunking));
    this.#filling = new ChunkBuffer(budget, expectedBytes);
    this.#budget = budget;
    this.#expectedBytes = expectedBytes;
  }

  /** The size of the complete chunks. */
  get cutBytes(): number {
    return this.#cutBytes;
  }

  /** The caller may reuse `bytes` once this resolves. If `cutBytes` becomes `stopAt`, the writer drops the bytes after that. */
  async take(bytes: Uint8Array, stopAt?: number): Promise<void> {
    for (const { bytes: piece, ends } of this.#cutter.push(bytes)) {
      this.#takenBytes += piece.length;
      if (!this.#buffer(piece)) await this.#bufferOrSpill(piece);
      if (!ends) continue;
      await this.#endChunk();
      const { batch } = this.#filling;
      if (batch.bytes.length >= batchBytes || batch.chunks.length >= batchChunksCount) await this.#startWrite();
      if (this.#cutBytes === stopAt) return this.#restartCutter();
    }
  }

  /** Like `take`. Stored chunks end the open chunk, and go to the sink as they are, so `wholeHash` does not get them. */
  async add(piece: FilePiece): Promise<void> {
    if (piece instanceof Uint8Array) return this.take(piece);
    if ((await this.finish()).chunks.length > 0) await this.#startWrite();
    await this.#writing;
    this.#restartCutter();
    await this.#sink.reuse(piece);
    this.#takenBytes += sizeOfPiece(piece);
    this.#cutBytes = this.#takenBytes;
  }

  /** Resolves when no call of the sink is in flight. */
  async written(): Promise<void> {
    await this.#writing;
  }

  /** Passes the complete chunks that the sink has not received to `save`, which stores them together with the tail. */
  async flush<T>(save: (last: ChunkBatch, tail: Tail) => Promise<T>): Promise<T> {
    await this.#writing;
    const unsent = Buffer.concat([this.#filling.openChunk, this.#cutter.rest()]);
    const sha256 = (this.#spilled?.sha256.copy() ?? createHash('sha256')).update(unsent).digest();
    const saved = await save(this.#filling.batch, { size: (this.#spilled?.size ?? 0) + unsent.length, sha256, unsent });
    this.#filling.dropBatch();
    return saved;
  }

  /** Ends the last chunk. Returns the last batch, valid until `close`, which the caller stores with the manifest. */
  async finish(): Promise<ChunkBatch> {
    const rest = this.#cutter.rest();
    this.#takenBytes += rest.length;
    if (!this.#buffer(rest)) await this.#bufferOrSpill(rest);
    await this.#endChunk();
    await this.#writing;
    return this.#filling.finalBatch;
  }

  /** Waits for the write in flight, and frees the memory. Chunks that are stored stay. */
  async close(): Promise<void> {
    this.#filling.release();
    await this.#writing?.catch(() => {});
  }

  #restartCutter(): void {
    this.#cutter = new StreamCutter(createCutter(this.#chunking));
  }

  #buffer(piece: Uint8Array): boolean {
    return piece.length === 0 || (this.#spilled === undefined && this.#filling.append(piece));
  }

  async #bufferOrSpill(piece: Uint8Array): Promise<void> {
    if (this.#spilled === undefined) {
      await this.#writeNow();
      if (this.#buffer(piece)) return;
      await this.#spill(this.#filling.openChunk);
      this.#filling.release();
    }
    await this.#spill(piece);
  }

  #spill(piece: Uint8Array): Promise<void> {
    this.#spilled ??= { sha256: createHash('sha256'), size: 0 };
    this.#spilled.sha256.update(piece);
    this.#wholeHash?.update(piece);
    this.#spilled.size += piece.length;
    return this.#sink.spill(piece);
  }

  async #endChunk(): Promise<void> {
    const [spilled, isFirst] = [this.#spilled, this.#isFirstChunk];
    this.#isFirstChunk = false;
    this.#cutBytes = this.#takenBytes;
    this.#spilled = undefined;
    if (spilled !== undefined) return this.#sink.endSpill(new Uint8Array(spilled.sha256.digest()));
    const bytes = this.#filling.openChunk;
    if (bytes.length === 0) return;
    const whole = this.#wholeHash?.update(bytes);
    const digest = digestChunk(bytes);
    // Empty space is a run of equal chunks, and SHA-256 is the slowest step.
    if (this.#last === undefined || !hashesEqual(this.#last.digest.hash, digest.hash)) {
      // As text, because a buffer from native code costs more than the hash of a small chunk.
      const sha256 = whole && isFirst ? whole.copy().digest('binary') : hash('sha256', bytes, 'binary');
      this.#last = { digest, sha256: hashOfKey(sha256) };
    }
    this.#filling.endChunk(this.#last);
  }

  async #startWrite(): Promise<void> {
    await this.#writing;
    const full = this.#filling;
    const batch = full.finalBatch;
    this.#expectedBytes -= batch.bytes.length;
    this.#filling = new ChunkBuffer(this.#budget, this.#expectedBytes, batch.bytes.length >= batchBytes);
    this.#writing = this.#sink.write(batch).finally(() => full.release());
    // The error surfaces where the write is awaited.
    this.#writing.catch(() => {});
  }

  async #writeNow(): Promise<void> {
    await this.#writing;
    const { batch } = this.#filling;
    if (batch.chunks.length === 0) return;
    await this.#sink.write(batch);
    this.#filling.dropBatch();
  }
}
