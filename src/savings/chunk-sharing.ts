// Stores large blobs as chunks, which they share with each other, with files and with the chunks that build tools upload.
// The steps are: store the chunks that are missing and their manifest, claim them, and write the blob's chunked record.
// A crash before the last step leaves the blob as it was, and chunks that the collector deletes.

import { createHash } from 'node:crypto';
import { TaskGroup } from '../base/async/task-group.js';
import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { assert, CairnError, errorCode } from '../base/errors.js';
import { savingsLimits } from '../base/limits/savings.js';
import { storeLimits } from '../base/limits/store.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore, Collectable, WriteOptions } from '../base/store/blob-store.js';
import { mib } from '../base/units.js';
import type { Chunk } from '../format/chunk/chunk.js';
import { blobAverageBytes, type Chunking, createCutter } from '../format/chunk/chunking.js';
import { type Cutter, wholeChunks } from '../format/chunk/cutter.js';
import { fastCdcSizes } from '../format/chunk/fastcdc.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { manifestNodes } from '../format/chunk/manifest-nodes.js';
import { digestBlob } from '../lib/blake3/hasher.js';
import { verified } from '../lib/blake3/verified.js';
import type { ChunkBatch, ChunkSink } from '../names/file/chunk-sink.js';
import { refuseMissingChunks } from '../names/file/missing-chunks.js';
import type { ChunkedWrite, Pause } from '../store/cas/encoding/encodable-store.js';
import type { StoredBlob } from '../store/cas/encoding/stored-blobs.js';
import type { Retention } from '../store/gc/retaining-store.js';
import { verifyChunks } from './check-chunked.js';
import type { ChunkClaims } from './chunk-claims.js';
import { PendingBlob } from './pending-blob.js';
import type { SavingsBackend } from './savings-backend.js';

/** The chunks that a conversion looks up and stores together. */
const sharedChunkBatchBytesMax = 8 * mib;
/** The chunks of a similar blob that a conversion keeps in memory: those of about 64 GiB. */
const knownChunksCountMax = 2 ** 17;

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

/** The stream of a blob, and where to cut it. */
interface Source {
  readonly pieces: AsyncIterable<Uint8Array>;
  readonly lengths: readonly number[] | undefined;
  /** The SHA-256 of chunks that need not be hashed again, by `hashKey`. */
  readonly known?: ReadonlyMap<string, Uint8Array>;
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
   * Converts a blob of this node's store. `lengths`, if given, must be accepted. `like` is a chunked blob that has most of
   * its chunks. Does nothing if the blob is gone.
   */
  async convert(hash: BlobHash, lengths: readonly number[] | undefined, pause: Pause, like?: BlobHash): Promise<void> {
    const { backend, claims } = this.deps;
    await claims.whileLocked(hash, async () => {
      const blob = backend.store.findStored(hash);
      if (blob === undefined || blob.encoding === 'chunked' || blob.isPathKnown) return;
      const known = await this.#chunksOf(like);
      const handle = await backend.store.openStored(hash);
      if (handle === undefined) return;
      const { digest } = handle;
      await this.#withChunks({ pieces: blobPieces(handle), lengths, known }, pause, async (manifest) => {
        // An existing chunk may have damage that nothing has noticed yet. It must not replace good bytes.
        await verifyChunks(backend.chunks, digest, manifest, pause);
        await this.#commit(digest, manifest, {});
      }).finally(() => handle.close());
    });
  }

  async #chunksOf(blob: BlobHash | undefined): Promise<ReadonlyMap<string, Uint8Array>> {
    const known = new Map<string, Uint8Array>();
    const [claim] = blob === undefined ? [] : await this.deps.claims.of(blob);
    for await (const { node } of claim ? manifestNodes(this.deps.backend.chunks, claim.manifest.root) : []) {
      for (const { digest, sha256 } of node && 'chunks' in node ? node.chunks : [])
        known.set(hashKey(digest.hash), sha256);
      if (known.size >= knownChunksCountMax) break;
    }
    return known;
  }

  /** Stores a new blob as chunks, without a plain copy. Only for a store without replicas. */
  create(
    { pieces, lengths, expect }: Source & Pick<WriteOptions, 'expect'>,
    pause: Pause,
    collectable?: Collectable,
  ): Promise<{ readonly digest: Digest; readonly existed: boolean }> {
    let digest: Digest;
    const hashed = verified(pieces, expect, (actual) => {
      digest = actual;
    });
    return this.#withChunks({ pieces: hashed, lengths }, pause, async (manifest) => {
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
  async #withChunks<T>(source: Source, pause: Pause, use: (manifest: Manifest) => Promise<T>): Promise<T> {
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
  async #writeChunks({ pieces, lengths, known }: Source, sink: ChunkSink, pause: Pause): Promise<ChunkBatch> {
    const cutter = lengths
      ? new ListedCutter(lengths)
      : createCutter({ kind: 'fastcdc', averageBytes: this.averageBytes });
    const writes = new TaskGroup(1);
    const [chunks, parts]: [Chunk[], Uint8Array[]] = [[], []];
    const takeBatch = () => ({ chunks: chunks.splice(0), bytes: Buffer.concat(parts.splice(0)) });
    try {
      for await (const bytes of wholeChunks(pieces, cutter)) {
        if (
          parts.reduce((sum, part) => sum + part.length, bytes.length) > sharedChunkBatchBytesMax &&
          parts.length > 0
        ) {
          const batch = takeBatch();
          await writes.start(() => sink.write(batch));
        }
        const digest = digestBlob(bytes);
        const sha256 = known?.get(hashKey(digest.hash)) ?? new Uint8Array(createHash('sha256').update(bytes).digest());
        chunks.push({ digest, sha256 });
        parts.push(bytes);
        await pause();
      }
      await writes.drain();
      return takeBatch();
    } catch (error) {
      await writes.drain().catch(() => {});
      throw error;
    }
  }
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
