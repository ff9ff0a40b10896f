// A file version whose bytes are still arriving. Until it is closed, it holds its chunks against GC, and its bytes count
// in the name's quotas.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { type QuotaReservation, rowCost, type WriteRules } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { Referrer } from '../../store/gc/root.js';
import { type ChunkBatch, type ChunkSink, StoringSink } from './chunk-sink.js';
import { type ChunkSpill, StoreSpill } from './chunk-spill.js';
import { sizeOfPiece } from './chunk-writer.js';
import { checkChunksDigest } from './chunks-digest.js';
import type { FileCatalog } from './file-catalog.js';
import type { FileInfo, StoredFile } from './file-info.js';
import { builderReferrer } from './file-roots.js';
import { firstChunksOfNew } from './list-chunks.js';
import { withMinReplicas } from './min-replicas-store.js';
import { withMd5 } from './s3-headers.js';
import type { UploadRuns } from './upload-runs.js';
import type { NewVersion } from './version-adder.js';
import { splitAttributes } from './version-attributes.js';
import type { NoOptions, VersionOptions } from './version-options.js';

export interface UploadOptions extends VersionOptions {
  /** The upload fails with `invalid_argument` if its size differs. */
  readonly expectedSize?: number | undefined;
  /** Makes a retry safe: adds no version if the latest is newer than this one and has the same content. */
  readonly skipsIfEqualAfter?: number | undefined;
  /** Aborts the upload with `canceled`, without creating a version. */
  readonly signal?: AbortSignal | undefined;
}

export interface VersionSink extends ChunkSink {
  /**
   * Throws if maintenance, a precondition or a quota refuses a version of this size now. The first write includes this check.
   * Returns whether the name has a quota.
   */
  check(bytes: number): Promise<boolean>;
  /** Stores the last chunks and the manifest, and then adds the version. */
  commit(last: ChunkBatch, details?: CommitDetails): Promise<StoredFile>;
}

/** What is known of a version only at its end. */
export interface CommitDetails {
  /** See `checkChunksDigest`. */
  readonly chunksDigest?: Digest | undefined;
  /** In hex, for the S3 headers. */
  readonly md5?: string | undefined;
}

export interface PendingVersionDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly rules: WriteRules;
  /** Undefined unless the chunks of files go into this process's log alone. */
  readonly runs?: UploadRuns | undefined;
  /** Throws during maintenance. */
  readonly refuseWrites: () => void;
}

export class PendingVersion extends StoringSink implements VersionSink {
  readonly #added: Omit<NewVersion, 'manifest'>;
  readonly #referrer: Referrer;
  readonly #endHold: () => void;
  #reservation: QuotaReservation | undefined;
  #receivedBytes = 0;
  #isChecked = false;
  /** The size of the version that this upload repeats, if the name has a quota. */
  #retriedBytes: number | undefined;
  #isCommitted = false;

  constructor(
    private readonly deps: PendingVersionDeps,
    private readonly catalog: FileCatalog,
    name: string,
    private readonly options: UploadOptions,
  ) {
    const { attributes, others } = splitAttributes(options);
    const { ifExists = 'version', when, copiesMin, skipsIfEqualAfter, idempotencyKey, ...rest } = others;
    // `uploadFile` hashes the bytes.
    rest satisfies NoOptions<'expectedSha256'>;
    const store = withMinReplicas(deps.store, copiesMin);
    super(store, new ManifestBuilder(store), deps.runs, options.expectedSize);
    const { deletedCount } = deps.retention;
    this.#added = { name, attributes, ifExists, when, deletedCount, skipsIfEqualAfter, idempotencyKey };
    this.#referrer = builderReferrer(store, this.builder);
    this.#endHold = deps.retention.hold(this.#referrer);
  }

  async check(bytes: number): Promise<boolean> {
    if (!this.#isChecked) await this.#checkFirst();
    await this.#reserve(bytes);
    return this.#reservation !== undefined;
  }

  async #checkFirst(): Promise<void> {
    this.deps.refuseWrites();
    this.deps.rules.checkSize?.(this.options.expectedSize ?? 0);
    await this.catalog.checkNew(this.#added);
    this.#reservation = this.deps.rules.reserve(this.#added.name);
    // The quota already counts the version that a retry repeats, and may have no space for it twice.
    this.#retriedBytes = this.#reservation && (await this.catalog.findRetried(this.#added))?.size;
    await this.#reserve(this.options.expectedSize ?? 0);
    this.#isChecked = true;
  }

  override async write(batch: ChunkBatch): Promise<void> {
    await this.#admit(batch.bytes);
    await super.write(batch);
  }

  override async spill(bytes: Uint8Array): Promise<void> {
    await this.#admit(bytes);
    await super.spill(bytes);
  }

  override async reuse(chunks: readonly Chunk[]): Promise<void> {
    await this.#admit({ length: sizeOfPiece(chunks) });
    await super.reuse(chunks);
  }

  async commit(last: ChunkBatch, { chunksDigest, md5 }: CommitDetails = {}): Promise<StoredFile> {
    await this.#admit(last.bytes);
    const manifest = await this.finish(last);
    if (chunksDigest)
      await checkChunksDigest(this.store, { stored: [manifest], open: [] }, chunksDigest, this.options.signal);
    // List the chunks before the commit. A failure after it would make the client retry an upload that succeeded.
    const chunks = await firstChunksOfNew(this.store, manifest, this.builder);
    throwIfCanceled(this.options.signal);
    const given = this.#added.attributes;
    const attributes = { ...given, s3Headers: withMd5(given.s3Headers, md5) };
    const info = await this.#add({ manifest, ...this.#added, attributes });
    this.#isCommitted = true;
    return { chunks, ...info };
  }

  override async close(): Promise<void> {
    await super.close();
    if (!this.#isCommitted && this.#receivedBytes > 0) this.deps.retention.release(this.#referrer);
    this.#reservation?.release();
    this.#endHold();
  }

  protected override async openSpill(): Promise<ChunkSpill> {
    return new StoreSpill(this.store);
  }

  async #admit({ length }: { readonly length: number }): Promise<void> {
    if (!this.#isChecked) await this.#checkFirst();
    this.#receivedBytes += length;
    await this.#reserve(this.#receivedBytes);
  }

  #reserve(bytes: number): Promise<void> | undefined {
    return bytes > (this.#retriedBytes ?? -1) ? this.#reservation?.growTo(rowCost(bytes)) : undefined;
  }

  async #add(added: NewVersion): Promise<FileInfo> {
    const { catalog } = this;
    if (this.#retriedBytes !== undefined) return (await catalog.findRetried(added)) ?? catalog.add(added);
    return this.#reservation?.commit(() => catalog.addCharged(added)) ?? catalog.add(added);
  }
}
