// Stores large blobs as chunks, which they share with each other, with files and with the chunks that build tools upload.
// The steps are: store the chunks that are missing and their manifest, claim them, and write the blob's chunked record.
// A crash before the last step leaves the blob as it was, and chunks that the collector deletes.

import { createHash } from 'node:crypto';
import { TaskGroup } from '../base/async/task-group.js';
import { type BlobHash, type Digest, hashesEqual } from '../base/digest.js';
import { assert, CairnError, errorCode } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { savingsLimits } from '../base/limits/savings.js';
import { storeLimits } from '../base/limits/store.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobHandle, BlobStore, WriteOptions } from '../base/store/blob-store.js';
import { mib } from '../base/units.js';
import type { Chunk } from '../format/chunk/chunk.js';
import { blobAverageBytes, type Chunking, createCutter } from '../format/chunk/chunking.js';
import { type Cutter, wholeChunks } from '../format/chunk/cutter.js';
import { fastCdcSizes } from '../format/chunk/fastcdc.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { ManifestReader } from '../format/chunk/manifest-reader.js';
import { digestBlob } from '../lib/blake3/hasher.js';
import { verified } from '../lib/blake3/verified.js';
import type { ChunkBatch, StoringSink } from '../names/file/chunk-sink.js';
import { refuseMissingChunks } from '../names/file/missing-chunks.js';
import type { ChunkedWrite, Pause } from '../store/cas/encoding/encodable-store.js';
import type { StoredBlob } from '../store/cas/encoding/stored-blobs.js';
import type { Retention } from '../store/gc/retaining-store.js';
import { verifyChunks } from './check-chunked.js';
import type { ChunkClaims } from './chunk-claims.js';
import { PendingBlob } from './pending-blob.js';
import type { CopiedRange, SavingsBackend } from './savings-backend.js';

/** The chunks that a conversion looks up and stores together. */
const sharedChunkBatchBytesMax = 8 * mib;

export interface ChunkSharingDeps {
  readonly backend: SavingsBackend;
  /** The delete guard of the store stack. */
  readonly store: BlobStore & Pick<Retention, 'hold' | 'release'>;
  readonly claims: ChunkClaims;
  /** How the server cuts files. */
  readonly chunking: Chunking;
  /** Called after each claim, which may have been left without a record. */
  onUnused(blob: BlobHash): void;
}

/** The chunks of a blob in order: the bytes of each, or a chunk that is stored already. */
type Chunks = AsyncIterable<Uint8Array | Chunk>;

/** A chunked blob that was made from the one to convert. */
interface Edit {
  readonly manifest: Manifest;
  readonly copies: readonly CopiedRange[];
}

export class ChunkSharing {
  readonly averageBytes: number;

  constructor(private readonly deps: ChunkSharingDeps) {
    this.averageBytes = blobAverageBytes(deps.chunking);
  }

  /** The largest chunk. Only larger blobs are cut, so no blob is its own chunk. */
  get chunkBytesMax(): number {
    return fastCdcSizes(this.averageBytes).max;
  }

  isCandidate({ size, encoding, isChunk, isDamaged }: StoredBlob): boolean {
    return size > this.chunkBytesMax && encoding !== 'chunked' && !isChunk && !isDamaged;
  }

  /** Whether a blob can be stored as chunks of these sizes, which a client has chosen. */
  accepts(lengths: readonly number[]): boolean {
    const isFit = (length: number, index: number) =>
      length <= this.chunkBytesMax && length >= (index < lengths.length - 1 ? savingsLimits.sharedChunkBytesMin : 1);
    return lengths.length > 1 && lengths[0]! + lengths[1]! > storeLimits.packedBlobBytesMax && lengths.every(isFit);
  }

  /**
   * Converts a blob of this node's store. `lengths`, if given, must be accepted. Otherwise the blob takes the chunks that
   * `edit` has copied from it, and only the rest is read and cut. Does nothing if the blob is gone.
   */
  async convert(hash: BlobHash, lengths: readonly number[] | undefined, pause: Pause, edit?: Edit): Promise<void> {
    const { backend, claims } = this.deps;
    await claims.whileLocked(hash, async () => {
      const blob = backend.store.findStored(hash);
      if (blob === undefined || blob.encoding === 'chunked' || blob.isPathKnown) return;
      const handle = await backend.store.openStored(hash);
      if (handle === undefined) return;
      const { digest } = handle;
      const chunks = edit && !lengths ? this.#chunksOfBase(handle, edit) : this.#cut(blobPieces(handle), lengths);
      await this.#withChunks(chunks, pause, async (manifest) => {
        // An existing chunk may have damage that nothing has noticed yet. It must not replace good bytes.
        await verifyChunks(backend.chunks, digest, manifest, pause);
        await this.#commit(digest, manifest, {});
      }).finally(() => handle.close());
    });
  }

  #cut(pieces: AsyncIterable<Uint8Array>, lengths?: readonly number[]): AsyncIterable<Uint8Array> {
    const { averageBytes } = this;
    return wholeChunks(pieces, lengths ? new ListedCutter(lengths) : createCutter({ kind: 'fastcdc', averageBytes }));
  }

  /** Yields the edit's chunks that are wholly within a copied range, and cuts each gap between them by itself. */
  async *#chunksOfBase(base: BlobHandle, { manifest, copies }: Edit): Chunks {
    const reader = new ManifestReader(this.deps.backend.chunks, manifest);
    let at = 0;
    for (const { start, baseStart, length } of copies.toSorted((a, b) => a.baseStart - b.baseStart)) {
      const shift = baseStart - start;
      const range = { start: Math.max(start, at - shift), end: Math.min(start + length, base.digest.size - shift) };
      for await (const { offset, digest, sha256 } of reader.chunksIn(range)) {
        if (offset < range.start || offset + digest.size > range.end) continue;
        const gapBytes = offset + shift - at;
        if (Math.min(digest.size, gapBytes || Infinity) < savingsLimits.sharedChunkBytesMin) continue;
        if (gapBytes > 0) yield* withoutShortEnd(this.#cut(blobPieces(base, { start: at, end: at + gapBytes })));
        yield { digest, sha256 };
        at = offset + shift + digest.size;
      }
    }
    if (at < base.digest.size) yield* this.#cut(blobPieces(base, { start: at, end: base.digest.size }));
  }

  /** Stores a new blob as chunks, without a plain copy. Only for a store without replicas. */
  create(
    pieces: AsyncIterable<Uint8Array>,
    lengths: readonly number[],
    pause: Pause,
    { expect, collectable }: Pick<WriteOptions, 'expect' | 'collectable'>,
  ): Promise<{ readonly digest: Digest; readonly existed: boolean }> {
    let digest: Digest;
    const hashed = verified(pieces, expect, (actual) => {
      digest = actual;
    });
    return this.#withChunks(this.#cut(hashed, lengths), pause, async (manifest) => {
      const isNew = await this.deps.claims.whileLocked(digest.hash, () =>
        this.#commit(digest, manifest, { creates: true, collectable }),
      );
      return { digest, existed: !isNew };
    });
  }

  async #commit(digest: Digest, manifest: Manifest, options: Omit<ChunkedWrite, 'writer'>): Promise<boolean> {
    const { backend, store, claims, onUnused } = this.deps;
    assert(manifest.bytes === digest.size, 'the chunks that replace a blob cover all of it');
    try {
      const writer = await claims.add(digest.hash, manifest, () => refuseMissingChunks(store, manifest));
      return await backend.store.storeChunked(digest, manifest, { writer, ...options });
    } finally {
      onUnused(digest.hash);
    }
  }

  /** Stores the chunks and their manifest, and protects them from GC while `use` runs. */
  async #withChunks<T>(source: Chunks, pause: Pause, use: (manifest: Manifest) => Promise<T>): Promise<T> {
    const { store, backend } = this.deps;
    const replicas = backend.replicas();
    // Each chunk goes to all its replicas, so a conversion never lowers the redundancy of a blob.
    const copiesMin = replicas?.required;
    if (replicas !== undefined && copiesMin === undefined) throw new CairnError('unavailable', 'a replica is missing');
    const sink = new PendingBlob(
      { store, manifests: backend.chunks, retention: store, copiesMin, copies: 'trust' },
      use,
    );
    const { writer } = backend.store;
    try {
      return await sink.commit(await this.#writeChunks(source, sink, pause));
    } catch (error) {
      if (errorCode(error) !== 'corrupt' || backend.store.writer === writer) throw error;
      // Other nodes ignore the holds of an expired session, and may have collected the chunks. That is no damage.
      throw new CairnError('unavailable', "this node's session has ended; try again", { cause: error });
    } finally {
      await sink.close();
    }
  }

  /** Cuts the next batch while the sink stores one. Returns the last batch, which it does not write. */
  async #writeChunks(source: Chunks, sink: StoringSink, pause: Pause): Promise<ChunkBatch> {
    const writes = new TaskGroup(1);
    const [chunks, parts, reused]: [Chunk[], Uint8Array[], Chunk[]] = [[], [], []];
    const takeBatch = () => ({ chunks: chunks.splice(0), bytes: Buffer.concat(parts.splice(0)) });
    const writeBatch = async () => {
      if (chunks.length === 0) return;
      const batch = takeBatch();
      await writes.start(() => sink.write(batch));
    };
    const listReused = async () => {
      if (reused.length === 0) return;
      const listed = reused.splice(0);
      await writes.start(() => sink.reuse(listed));
    };
    let last: Chunk | undefined;
    try {
      for await (const next of source) {
        if (next instanceof Uint8Array) {
          await listReused();
          if (parts.reduce((sum, part) => sum + part.length, next.length) > sharedChunkBatchBytesMax)
            await writeBatch();
          const digest = digestBlob(next);
          // Empty space is a run of equal chunks, and SHA-256 is the slowest step.
          if (last === undefined || !hashesEqual(last.digest.hash, digest.hash))
            last = { digest, sha256: new Uint8Array(createHash('sha256').update(next).digest()) };
          chunks.push(last);
          parts.push(next);
        } else {
          await writeBatch();
          if (reused.push(next) === protocolLimits.manifestRowsCountMax) await listReused();
        }
        await pause();
      }
      await listReused();
      await writes.drain();
      return takeBatch();
    } catch (error) {
      await writes.drain().catch(() => {});
      throw error;
    }
  }
}

/** Lengthens a short last chunk at the cost of the one before, because `accepts` allows none within a blob. */
async function* withoutShortEnd(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const bytesMin = savingsLimits.sharedChunkBytesMin;
  let held: Uint8Array | undefined;
  for await (const chunk of chunks) {
    if (held !== undefined && chunk.length < bytesMin) {
      yield held.subarray(0, -bytesMin);
      held = Buffer.concat([held.subarray(-bytesMin), chunk]);
      continue;
    }
    if (held !== undefined) yield held;
    held = chunk;
  }
  if (held !== undefined) yield held;
}

/** Cuts at given lengths. */
class ListedCutter implements Cutter {
  ended = false;
  #index = 0;
  #length = 0;

  constructor(private readonly lengths: readonly number[]) {}

  advance(bytes: Uint8Array): number {
    const wanted = this.lengths[this.#index];
    if (wanted === undefined) throw new CairnError('digest_mismatch', 'the blob is longer than its chunks');
    const taken = Math.min(bytes.length, wanted - this.#length);
    this.#length += taken;
    this.ended = this.#length === wanted;
    if (this.ended) [this.#index, this.#length] = [this.#index + 1, 0];
    return taken;
  }
}
