// Stores an edited blob as the chunks that it shares with its base, without a plain copy. This is the main thread's half:
// it stores the chunks like those of a file, and then gives each replica a claim and the blob's record. A base that is
// still whole is converted afterwards. `write-edited.ts` has the half that receives and verifies the bytes.

import { Semaphore } from '../base/async/semaphore.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { BlobStore, Durability, WriteResult } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import type { Retention } from '../store/gc/retaining-store.js';
import { PendingBlob } from './pending-blob.js';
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
    const { backend, store, retaining, mayShare } = this.deps;
    // A base whose path is known is never converted, so the blob would have no chunks to share.
    if (edit.wholeBase !== undefined && backend.store.findStored(edit.wholeBase)?.isPathKnown) return undefined;
    const isReplicated = backend.replicas() !== undefined;
    const allAgree = backend.replicas()?.others.every(({ takesChunked }) => takesChunked) ?? true;
    if (!allAgree || !(await mayShare())) return undefined;
    // Only a whole write verifies or replaces a copy that exists.
    if ((await store.stat([edit.digest.hash]))[0] !== undefined) return undefined;
    const copies = backend.trustsCopies ? 'read' : 'verify';
    return new PendingBlob({ store, retention: retaining, copiesMin: edit.copiesMin, copies }, async (manifest) => {
      const written = await this.storeRecords(edit, manifest);
      if (!isReplicated && backend.replicas() !== undefined) {
        throw new CairnError('unavailable', 'replication began during the upload; try again');
      }
      if (edit.wholeBase !== undefined) this.#convertLater(edit.wholeBase, edit);
      return written;
    });
  }

  /** Gives each replica a claim and the record. The caller must have checked the manifest, and hold its chunks. */
  async storeRecords(
    { digest, collectable, copiesMin }: Pick<BlobEdit, 'digest' | 'collectable' | 'copiesMin'>,
    manifest: Manifest,
  ): Promise<WriteResult> {
    const { backend, config, self } = this.deps;
    const storeOn = async (nodeId: string, signal?: AbortSignal): Promise<WriteResult> => {
      const node = nodeId === config.nodeId ? self : backend.replicas()?.others.find((one) => one.nodeId === nodeId);
      if (node === undefined) throw new CairnError('unavailable', `${nodeId} has left the cluster`);
      const { existed } = await node.takeChunked(digest, manifest, { collectable, signal });
      return { digest, existed, durability: config.durability };
    };
    const replicas = backend.replicas();
    return replicas?.writeEach(digest.hash, { collectable, copiesMin }, storeOn) ?? storeOn(config.nodeId);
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
