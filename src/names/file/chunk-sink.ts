// The storing half of every file upload, on the main thread. It lists the chunks in a manifest, and stores those that the
// store lacks. It lists a chunk before it looks it up, so a GC hold on the manifest's builder covers every chunk in time.

import { allDone } from '../../base/async/all-done.js';
import { damagedContent } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BlobStore, NamedBlob } from '../../base/store/blob-store.js';
import { type Chunk, formatChunkId } from '../../format/chunk/chunk.js';
import type { Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import type { ChunkSpill } from './chunk-spill.js';
import { storeAgain } from './missing-chunks.js';
import { UploadRun, type UploadRuns } from './upload-runs.js';

/** Consecutive chunks of a file, and their bytes. */
export interface ChunkBatch {
  readonly chunks: readonly Chunk[];
  readonly bytes: Uint8Array;
  /** If present, the sink may take over the memory that begins with `bytes`, to move it to another thread. */
  readonly takeMemory?: () => ArrayBuffer;
}

/** Takes a file's chunks in order. Calls must not overlap, and the caller may reuse its bytes when a call has settled. */
export interface ChunkSink {
  /** The chunks are durable once the sink has finished or saved. */
  write(batch: ChunkBatch): Promise<void>;
  /** Takes the next bytes of a chunk that does not fit in memory. */
  spill(bytes: Uint8Array): Promise<void>;
  /** Ends that chunk, and resolves when it is durable. */
  endSpill(sha256: Uint8Array): Promise<void>;
  /** Takes chunks that are stored already. Throws `conflict` if one is missing, or known to be damaged. */
  reuse(chunks: readonly Chunk[]): Promise<void>;
  /** The last call, also after a failure. Chunks that no version or session references are left to GC. */
  close(): Promise<void>;
}

export abstract class StoringSink implements ChunkSink {
  #spill: ChunkSpill | undefined;
  readonly #run: UploadRun | undefined;

  constructor(
    protected readonly store: BlobStore,
    protected readonly builder: ManifestBuilder,
    runs: UploadRuns | undefined,
    private readonly expectedBytes: number | undefined,
  ) {
    this.#run = runs && new UploadRun(runs, (blobs) => allDone(this.#startWrites(blobs)));
  }

  protected abstract openSpill(): Promise<ChunkSpill>;

  async write(batch: ChunkBatch): Promise<void> {
    const missing = await this.#listAndFindMissing(batch);
    await (this.#run?.add(missing, this.expectedBytes ?? this.builder.bytes) ?? allDone(this.#startWrites(missing)));
  }

  async spill(bytes: Uint8Array): Promise<void> {
    this.#spill ??= await this.openSpill();
    await this.#spill.append(bytes);
  }

  async endSpill(sha256: Uint8Array): Promise<void> {
    const spill = this.#spill!;
    this.#spill = undefined;
    await this.builder.add({ digest: await spill.finish(), sha256 });
  }

  async reuse(chunks: readonly Chunk[]): Promise<void> {
    for (const chunk of chunks) await this.builder.add(chunk);
    const hashes = chunks.map(({ digest }) => digest.hash);
    const found = await this.store.stat(hashes, { intent: 'hold', precedesWrite: true });
    for (const [index, { digest }] of chunks.entries()) {
      const { size } = found[index] ?? (await storeAgain(this.store, digest.hash));
      // A client can store any bytes as a manifest.
      if (size !== digest.size) throw damagedContent(`chunk ${formatChunkId(digest)} does not have its listed size`);
    }
  }

  /** Stores the last chunks together with the manifest, and resolves when both are durable. */
  finish(last: ChunkBatch): Promise<Manifest> {
    return this.writeWith(last, () => this.builder.finish());
  }

  /** Makes all chunks durable. A blob that `more` writes immediately shares the batch's sync and its calls to the replicas. */
  protected async writeWith<T>(batch: ChunkBatch, more: () => Promise<T>): Promise<T> {
    const missing = await this.#listAndFindMissing(batch);
    if (this.#run?.isEmpty === false) return this.#run.flush(missing).then(more);
    const writes = this.#startWrites(missing);
    const result = more();
    await allDone([...writes, result]);
    return result;
  }

  async close(): Promise<void> {
    this.#run?.close();
    await this.#spill?.discard();
  }

  /** The store deduplicates writes anyway, and a small one costs no more than its lookup. */
  protected skipsLookup(chunks: readonly Chunk[]): boolean {
    return chunks.every(({ digest }) => digest.size <= storeLimits.packedBlobBytesMax);
  }

  async #listAndFindMissing({ chunks, bytes }: ChunkBatch): Promise<NamedBlob[]> {
    const blobs: NamedBlob[] = [];
    let at = 0;
    for (const chunk of chunks) {
      await this.builder.add(chunk);
      blobs.push({ digest: chunk.digest, bytes: bytes.subarray(at, at + chunk.digest.size) });
      at += chunk.digest.size;
    }
    if (this.skipsLookup(chunks)) return blobs;
    const hashes = chunks.map(({ digest }) => digest.hash);
    const found = await this.store.stat(hashes, { intent: 'hold', precedesWrite: true, verifies: true });
    return blobs.filter((_, index) => found[index] === undefined);
  }

  /** The writes start in one turn of the event loop, so that a `BatchingStore` commits them together. */
  #startWrites(blobs: readonly NamedBlob[]): Promise<unknown>[] {
    return blobs.map(({ digest, bytes }) =>
      this.store.write(bytes, { expect: digest, isVerified: true, collectable: true }),
    );
  }
}
