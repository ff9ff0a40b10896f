// Stores an edited blob as the chunks that it shares with its base, without a plain copy. This is the main thread's half:
// it stores the chunks like those of a file, and then gives each replica a claim and the blob's record. A base that is
// still whole is converted afterwards. `write-edited.ts` has the half that receives and verifies the bytes.

import { allDone } from '../base/async/all-done.js';
import { Semaphore } from '../base/async/semaphore.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  Durability,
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
import type { NodeSavings, SavingsBackend, ShareOptions } from './savings-backend.js';
import type { BlobEdit, BlobEdits, BlobSink } from './write-edited.js';

/** Bases that wait for their conversion. Further ones wait until they are cold. */
const pendingBasesCountMax = 65_536;

export interface EditedBlobsDeps {
  readonly config: { readonly nodeId: string; readonly durability: Durability };
  readonly backend: Pick<SavingsBackend, 'replicas' | 'store' | 'trustsCopies'>;
  /** The top of the store stack. */
  readonly store: BlobStore;
  readonly retaining: Retention;
  readonly self: NodeSavings;
  /** Whether the limits of the server and of the writer allow the blob, and the disk has room for its new chunks. */
  admits(edit: BlobEdit): Promise<boolean>;
  /** Throws during maintenance. */
  refuseWrites(): void;
  mayShare(): Promise<boolean>;
  find(hash: BlobHash): Promise<Manifest | undefined>;
  convert(hash: BlobHash, relative: ShareOptions['relative']): Promise<void>;
  onFailed(error: unknown): void;
}

export class EditedBlobs implements BlobEdits {
  readonly #conversions = new Semaphore(1);
  readonly #pendingBases = new Set<string>();

  constructor(private readonly deps: EditedBlobsDeps) {}

  async manifestOf(hash: BlobHash): Promise<Manifest | undefined> {
    const { backend, find } = this.deps;
    const isElsewhere = backend.replicas() !== undefined && backend.store.findStored(hash) === undefined;
    return isElsewhere ? find(hash) : backend.store.manifestOf(hash);
  }

  async beginBlob(edit: BlobEdit): Promise<BlobSink | undefined> {
    const { backend, store, retaining, admits, mayShare, refuseWrites } = this.deps;
    // A base whose path is known is never converted, so the blob would have no chunks to share.
    if (edit.wholeBase !== undefined && backend.store.findStored(edit.wholeBase)?.isPathKnown) return undefined;
    const isReplicated = backend.replicas() !== undefined;
    const allAgree = backend.replicas()?.others.every(({ takesChunked }) => takesChunked) ?? true;
    if (!allAgree || !(await admits(edit)) || !(await mayShare())) return undefined;
    // Only a whole write verifies or replaces a copy that exists.
    if ((await store.stat([edit.digest.hash]))[0] !== undefined) return undefined;
    const chunks = new BlobChunks(withMinReplicas(store, edit.copiesMin), backend.trustsCopies === true);
    return new PendingBlob(chunks, retaining, async (manifest) => {
      const written = await this.#storeRecords(edit, manifest);
      refuseWrites();
      if (!isReplicated && backend.replicas() !== undefined) {
        throw new CairnError('unavailable', 'replication began during the upload; try again');
      }
      if (edit.wholeBase !== undefined) this.#convertLater(edit.wholeBase, edit);
      return written;
    });
  }

  async #storeRecords({ digest, collectable, copiesMin }: BlobEdit, manifest: Manifest): Promise<WriteResult> {
    const { backend, config, self, store } = this.deps;
    const storeOn = async (nodeId: string, signal?: AbortSignal): Promise<WriteResult> => {
      const node = nodeId === config.nodeId ? self : backend.replicas()?.others.find((one) => one.nodeId === nodeId);
      if (node === undefined) throw new CairnError('unavailable', `${nodeId} has left the cluster`);
      const { existed } = await node.takeChunked(digest, manifest, { collectable, signal });
      return { digest, existed, durability: config.durability };
    };
    const replicas = backend.replicas();
    if (replicas !== undefined) return replicas.writeEach(digest.hash, { collectable, copiesMin }, storeOn);
    const written = await storeOn(config.nodeId);
    // Makes a cache's lease final and durable, as the store stack does for other writes.
    await store.stat([digest.hash], { intent: collectable ? 'hold' : 'keep' });
    return written;
  }

  #convertLater(base: BlobHash, { digest, sharedBytes }: BlobEdit): void {
    const key = hashKey(base);
    if (this.#pendingBases.has(key) || this.#pendingBases.size >= pendingBasesCountMax) return;
    this.#pendingBases.add(key);
    this.#conversions
      .run(() =>
        this.deps.convert(base, { hash: digest.hash, sharedBytes }).finally(() => this.#pendingBases.delete(key)),
      )
      .catch(this.deps.onFailed);
  }

  /** Resolves when the conversions that are pending now have ended. */
  settled(): Promise<void> {
    return this.#conversions.settled();
  }
}

/** Holds its chunks against GC until it is closed. */
class PendingBlob extends StoringSink implements BlobSink {
  readonly #referrer: Referrer;
  readonly #endHold: () => void;
  #isCommitted = false;

  constructor(
    store: BlobStore,
    private readonly retention: Retention,
    private readonly storeRecords: (manifest: Manifest) => Promise<WriteResult>,
  ) {
    super(store, new ManifestBuilder(store), undefined, undefined);
    this.#referrer = builderReferrer(store, this.builder);
    this.#endHold = retention.hold(this.#referrer);
  }

  async commit(last: ChunkBatch): Promise<WriteResult> {
    const written = await this.storeRecords(await this.finish(last));
    this.#isCommitted = true;
    return written;
  }

  override async close(): Promise<void> {
    await super.close();
    this.#endHold();
    if (!this.#isCommitted) this.retention.release(this.#referrer);
  }

  protected override async openSpill(): Promise<ChunkSpill> {
    return new StoreSpill(this.store);
  }
}

/** Marks what it writes as chunks, which do not count as usage. */
class BlobChunks extends ForwardingStore {
  /** With `readsCopies`, it reads a stored chunk before that may take the place of received bytes. */
  constructor(
    store: BlobStore,
    private readonly readsCopies: boolean,
  ) {
    super(store);
  }

  override async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    if (this.readsCopies && options?.verifies) await allDone(hashes.map((hash) => this.#findDamage(hash)));
    return super.stat(hashes, options);
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    // A sink writes small chunks without a lookup.
    const isSmall = source instanceof Uint8Array && source.length <= storeLimits.packedBlobBytesMax;
    if (this.readsCopies && isSmall && options?.expect) await this.#findDamage(options.expect.hash);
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
