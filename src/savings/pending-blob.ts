// The writer of a blob's chunks, for edited blobs, splices and conversions. It stores them like those of a file, and holds them
// against GC until it is closed. A blob that is not committed leaves its new chunks to the collector.

import { allDone } from '../base/async/all-done.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  StatOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import { ForwardingStore } from '../base/store/forwarding-store.js';
import { type Manifest, ManifestBuilder } from '../format/chunk/manifest-builder.js';
import { type ChunkBatch, StoringSink } from '../names/file/chunk-sink.js';
import { type ChunkSpill, StoreSpill } from '../names/file/chunk-spill.js';
import { builderReferrer } from '../names/file/file-roots.js';
import { withMinReplicas } from '../names/file/min-replicas-store.js';
import type { Retention } from '../store/gc/retaining-store.js';
import type { Referrer } from '../store/gc/root.js';
import type { CopiedRange } from './savings-backend.js';

export interface PendingBlobDeps {
  readonly store: BlobStore;
  /** Where GC reads the manifest. Defaults to `store`. */
  readonly manifests?: Pick<BlobStore, 'open'>;
  readonly retention: Pick<Retention, 'hold' | 'release'>;
  readonly copiesMin: number | undefined;
  /**
   * What happens before a stored chunk takes the place of given bytes: the store verifies it, this writer reads it because the
   * store cannot, or the caller checks the chunks for itself.
   */
  readonly copies: 'verify' | 'read' | 'trust';
}

export class PendingBlob<Result> extends StoringSink {
  readonly #retention: PendingBlobDeps['retention'];
  readonly #referrer: Referrer;
  readonly #endHold: () => void;
  #isCommitted = false;

  /** `storeRecords` runs when the chunks and their manifest are durable. */
  constructor(
    deps: PendingBlobDeps,
    private readonly storeRecords: (manifest: Manifest, copies: readonly CopiedRange[]) => Promise<Result>,
  ) {
    const store = new BlobChunks(withMinReplicas(deps.store, deps.copiesMin), deps.copies);
    super(store, new ManifestBuilder(store), undefined, undefined);
    this.#retention = deps.retention;
    this.#referrer = builderReferrer(deps.manifests ?? store, this.builder);
    this.#endHold = deps.retention.hold(this.#referrer);
  }

  async commit(last: ChunkBatch, copies: readonly CopiedRange[] = []): Promise<Result> {
    const result = await this.storeRecords(await this.finish(last), copies);
    this.#isCommitted = true;
    return result;
  }

  override async close(): Promise<void> {
    await super.close();
    this.#endHold();
    if (!this.#isCommitted) this.#retention.release(this.#referrer);
  }

  /** Most chunks of a blob exist already, and a write would go to all their replicas. */
  protected override skipsLookup(): boolean {
    return false;
  }

  protected override async openSpill(): Promise<ChunkSpill> {
    return new StoreSpill(this.store);
  }
}

/** Marks what it writes as chunks, which do not count as usage. */
class BlobChunks extends ForwardingStore {
  /** The intact chunks of the last batch, by `hashKey`. Empty space repeats one chunk in every batch. */
  #verified = new Set<string>();

  constructor(
    store: BlobStore,
    private readonly copies: PendingBlobDeps['copies'],
  ) {
    super(store);
  }

  override async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    if (!options?.verifies) return super.stat(hashes, options);
    if (this.copies === 'trust' || hashes.every((hash) => this.#verified.has(hashKey(hash)))) {
      return super.stat(hashes, { ...options, verifies: undefined });
    }
    if (this.copies === 'read') await allDone(hashes.map((hash) => this.#findDamage(hash)));
    const found = await super.stat(hashes, options);
    this.#verified = new Set(hashes.filter((_, index) => found[index] !== undefined).map(hashKey));
    return found;
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    // The nodes of the manifest are written without a lookup.
    const isSmall = source instanceof Uint8Array && source.length <= storeLimits.packedBlobBytesMax;
    if (this.copies === 'read' && isSmall && options?.expect) await this.#findDamage(options.expect.hash);
    return super.write(source, { ...options, collectable: 'chunk' });
  }

  /** A failed read marks the chunk as damaged, so that a write replaces it. */
  async #findDamage(hash: BlobHash): Promise<void> {
    let handle: BlobHandle | undefined;
    try {
      handle = await this.open(hash, { intactOnly: true });
      if (handle !== undefined) for await (const _piece of blobPieces(handle));
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
    } finally {
      await handle?.close();
    }
  }
}
