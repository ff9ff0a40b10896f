// Named, versioned files. Chunks and manifests are in the blob store; names and versions are in the metadata. A version
// is committed only after all its blobs are durable, so readers never see an incomplete one. Deleting a file deletes
// its rows, and GC then deletes the chunks that are no longer reachable.

import { hash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { interruptible, throwIfCanceled } from '../../base/async/interruptible.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashOfKey } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { storeLimits } from '../../base/limits/store.js';
import type { KeepRule, PruneVersionsOptions } from '../../base/names/keep-rule.js';
import { type QuotaReservation, rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import type { Writer } from '../../base/names/writer.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type Chunk, digestChunk } from '../../format/chunk/chunk.js';
import { type Chunking, uncutBytesMax } from '../../format/chunk/chunking.js';
import { type Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import type { PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { KvStore } from '../../meta/kv.js';
import { ReaderHold } from '../../store/gc/reader-hold.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { StoreSpill } from './chunk-spill.js';
import { ChunkWriter } from './chunk-writer.js';
import { FileCatalog } from './file-catalog.js';
import { FileDigests } from './file-digests.js';
import {
  type CursorPage,
  type CursorRequest,
  type FileCounts,
  type FileInfo,
  manifestOfFile,
  type PageOf,
  type PageRequest,
  type StoredFile,
} from './file-info.js';
import type { FileMover } from './file-mover.js';
import { checkContentType, checkFileName } from './file-name.js';
import { builderReferrer, manifestsReferrer } from './file-roots.js';
import { fileNamesWithin } from './file-rows.js';
import { type FolderScan, folderFiles } from './folder-files.js';
import { chunksPage, firstChunksOfNew, listChunks } from './list-chunks.js';
import { type FolderPage, type FolderRequest, listFolder } from './list-folder.js';
import { MinReplicasStore } from './min-replicas-store.js';
import { type FoundVersion, type OpenFile, openFile } from './open-file.js';
import { cursorPageSize } from './page.js';
import { storedManifest } from './stored-manifest.js';
import type { Condition } from './version-adder.js';

export interface FileServiceDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly rules: WriteRules;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  /** May change between restarts: reading a manifest does not depend on it. */
  readonly chunking: Chunking;
  /** Bounds the memory that uploads and reads use beyond their small initial allowance. */
  readonly budget: ByteBudget;
  /** The catalog shared by all writers in the process. Defaults to a private one. */
  readonly catalog?: FileCatalog | undefined;
  /** Throws while a read must not save what it has computed. */
  readonly refuseWrites: () => void;
}

export interface UploadOptions {
  /** What to do if the name is taken: add a version (the default), or fail with `already_exists`. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  /** A precondition on the existing file, checked before reading the source and again before the commit. */
  readonly when?: Condition | undefined;
  readonly contentType?: string | undefined;
  readonly writer?: Writer | undefined;
  /** The upload fails with `invalid_argument` if its size differs. */
  readonly expectedSize?: number | undefined;
  /** The minimum number of replicas of every chunk; see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
  /** Makes a retry safe: adds no version if the latest is newer than this one and has the same content. */
  readonly skipsIfEqualAfter?: number | undefined;
  /** Aborts the upload with `canceled`, without creating a version. */
  readonly signal?: AbortSignal | undefined;
}

interface ReceiveOptions extends Pick<UploadOptions, 'expectedSize' | 'signal'> {
  readonly reservation: QuotaReservation | undefined;
}

export interface WhichVersion {
  /** Defaults to the latest. */
  readonly version?: number | undefined;
}

export class FileService {
  readonly mover: FileMover;
  readonly digests: FileDigests;
  readonly #catalog: FileCatalog;
  /** The largest file that is stored as a single chunk without running the chunker. */
  readonly #wholeBytesMax: number;

  constructor(private readonly deps: FileServiceDeps) {
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.mover = this.#catalog.mover;
    this.digests = new FileDigests({ ...deps, open: (info) => this.openVersion(info) });
    this.#wholeBytesMax = Math.min(uncutBytesMax(deps.chunking), storeLimits.packedBlobBytesMax);
  }

  /**
   * Stores a file, or a new version if the name exists, and resolves when it is durable. A streaming source may reuse
   * its buffer once the next piece is requested. A failed upload creates no version, and GC deletes its chunks.
   */
  async upload(
    name: string,
    source: Uint8Array | AsyncIterable<Uint8Array>,
    { ifExists = 'version', ...options }: UploadOptions = {},
  ): Promise<StoredFile> {
    const { when, contentType, writer, expectedSize, copiesMin, skipsIfEqualAfter, signal } = options;
    checkFileName(name);
    checkContentType(contentType);
    await this.#catalog.checkNew({ name, ifExists, when });
    const { retention, rules } = this.deps;
    const reservation = rules.reserve(name);
    const store = copiesMin ? new MinReplicasStore(this.deps.store, copiesMin) : this.deps.store;
    const { deletedCount } = retention;
    const builder = new ManifestBuilder(store);
    const referrer = builderReferrer(store, builder);
    const release = retention.hold(referrer);
    try {
      if (reservation)
        await reservation.growTo(rowCost(source instanceof Uint8Array ? source.length : (expectedSize ?? 0)));
      const manifest = await this.#store(store, builder, source, { expectedSize, signal, reservation });
      // List the chunks before the commit. A failure after it would make the client retry an upload that succeeded.
      const chunks = await firstChunksOfNew(store, manifest, builder);
      throwIfCanceled(signal);
      const added = { name, manifest, contentType, writer, ifExists, when, deletedCount, skipsIfEqualAfter };
      const info = await (reservation?.commit(() => this.#catalog.addCharged(added)) ?? this.#catalog.add(added));
      return { chunks, ...info };
    } catch (error) {
      retention.release(referrer);
      throw error;
    } finally {
      reservation?.release();
      release();
    }
  }

  /**
   * Creates a file or version from a manifest whose blobs are already stored. Adds no version if the latest has the
   * same manifest. Throws `failed_precondition` if a blob is missing, and `too_large` if the file exceeds the limits.
   */
  async addStored(
    name: string,
    root: BlobHash,
    {
      ifExists = 'version',
      when,
      contentType,
      writer,
      signal,
    }: Omit<UploadOptions, 'expectedSize' | 'copiesMin' | 'skipsIfEqualAfter'> = {},
  ): Promise<FileInfo> {
    checkFileName(name);
    checkContentType(contentType);
    const { store, retention } = this.deps;
    const { deletedCount } = retention;
    const manifest = await storedManifest(store, root, signal);
    return this.#catalog.add({
      name,
      manifest,
      contentType,
      writer,
      ifExists,
      when,
      deletedCount,
      skipsIfEqualAfter: 0,
    });
  }

  /** Resolves when all chunks and the manifest are durable. */
  async #store(
    store: BlobStore,
    builder: ManifestBuilder,
    source: Uint8Array | AsyncIterable<Uint8Array>,
    options: ReceiveOptions,
  ): Promise<Manifest> {
    const { expectedSize } = options;
    if (source instanceof Uint8Array && source.length <= this.#wholeBytesMax) {
      if (expectedSize !== undefined && source.length !== expectedSize) throw wrongSize(expectedSize, source.length);
      return storeWhole(store, builder, source);
    }
    const { chunking, budget } = this.deps;
    const openSpill = async () => new StoreSpill(store);
    return receive(new ChunkWriter({ store, chunking, budget, openSpill, builder }), source, options);
  }

  /** Throws `not_found` if there is no such file or version. */
  async info(fileId: string, options: WhichVersion = {}): Promise<FileInfo> {
    return (await this.find(fileId, options)).info;
  }

  findByName(name: string): Promise<FileInfo | undefined> {
    return this.#catalog.findByName(name);
  }

  /** Throws `not_found` if there is no such file or version. The result need not be closed. */
  async open(fileId: string, options: WhichVersion = {}): Promise<OpenFile> {
    return this.openVersion((await this.find(fileId, options)).info);
  }

  /** Opens a version that a lookup or a listing has returned. */
  openVersion(info: FileInfo): OpenFile {
    const { store, budget, clock } = this.deps;
    return openFile(
      { info, manifest: manifestOfFile(info) },
      { store, budget, clock, hold: (root) => this.hold(root) },
    );
  }

  /** For callers that read the chunks themselves. Throws `not_found` if there is no such file or version. */
  find(fileId: string, { version }: WhichVersion = {}): Promise<FoundVersion> {
    return this.#catalog.find(fileId, version);
  }

  /** Protects the blobs of versions from GC, even if their files are deleted, until the returned function is called. */
  hold(...manifests: readonly BlobHash[]): () => void {
    const { store, retention } = this.deps;
    const hold = new ReaderHold(retention, manifestsReferrer(store, manifests));
    return () => hold.end();
  }

  /** Lists each file's latest version, sorted by UTF-8 name. Later pages cost more, as earlier names are scanned. */
  async list({
    prefix = '',
    within,
    ...page
  }: PageRequest & Within & { readonly prefix?: string | undefined } = {}): Promise<PageOf<FileInfo>> {
    return this.#catalog.list(prefix, page, within);
  }

  /** Like `list`, but with a cursor and without a total, so that every page costs the same. */
  listAfter(request: CursorRequest & Within): Promise<CursorPage> {
    return this.#catalog.listAfter(request);
  }

  /** Lists the files and folders directly under a prefix, with the same page sizes as `listAfter`. */
  folder({
    prefix,
    after,
    pageSize,
    within,
  }: Pick<FolderRequest, 'prefix' | 'after'> & Within & Pick<PageRequest, 'pageSize'>): Promise<FolderPage> {
    return listFolder(fileNamesWithin(this.deps.kv, within), {
      prefix,
      after,
      limit: cursorPageSize(pageSize),
    });
  }

  /** Yields all files below a folder, in pages. */
  scan(request: FolderScan): AsyncGenerator<FileInfo[]> {
    return folderFiles(this.deps.kv, request);
  }

  /** Deletes a file with all its versions. Throws `not_found` if there is no such file. */
  delete(fileId: string, { when }: { readonly when?: Condition | undefined } = {}): Promise<void> {
    return this.#catalog.delete(fileId, when);
  }

  /** Lists versions, newest first. Throws `not_found` if there is no such file. */
  versions(fileId: string, page: PageRequest = {}): Promise<PageOf<FileInfo>> {
    return this.#catalog.versions(fileId, page);
  }

  /**
   * Removes and returns the versions that the rule does not keep, newest first. Always keeps the latest version. If the
   * result has `prunedPerTxnCountMax` items, call again for more. Throws `not_found` if there is no such file.
   */
  prune(
    fileId: string,
    rule: KeepRule,
    options?: PruneVersionsOptions & { readonly when?: Condition | undefined },
  ): Promise<FileInfo[]> {
    return this.#catalog.prune(fileId, rule, options);
  }

  /** Adds a version with the content of an earlier one. Throws `not_found` if there is no such file or version. */
  restore(fileId: string, version: number, options?: Pick<UploadOptions, 'when' | 'writer'>): Promise<FileInfo> {
    return this.#catalog.restore(fileId, version, options);
  }

  /** The chunks of a version, in order. Throws `not_found` if there is no such file or version. */
  async chunks(
    fileId: string,
    { version, ...request }: PageRequest & { readonly version?: number | undefined } = {},
  ): Promise<PageOf<PlacedChunk>> {
    const { page, pageSize, skip } = chunksPage(request);
    const { manifest } = await this.#catalog.find(fileId, version);
    return {
      items: await listChunks(this.deps.store, manifest, skip, pageSize),
      total: manifest.chunkCount,
      page,
      pageSize,
    };
  }

  /** Cheap: it reads stored counters and scans no files. */
  counts(): Promise<FileCounts> {
    return this.#catalog.counts();
  }
}

async function receive(
  writer: ChunkWriter,
  source: Uint8Array | AsyncIterable<Uint8Array>,
  { expectedSize, signal, reservation }: ReceiveOptions,
): Promise<Manifest> {
  try {
    let size = 0;
    for await (const piece of interruptible(piecesOf(source), signal)) {
      size += piece.length;
      if (expectedSize !== undefined && size > expectedSize) throw wrongSize(expectedSize, size);
      if (reservation) await reservation.growTo(size);
      await writer.take(piece);
    }
    if (expectedSize !== undefined && size < expectedSize) throw wrongSize(expectedSize, size);
    return await writer.finish();
  } catch (error) {
    await writer.discard();
    throw error;
  }
}

async function* piecesOf(source: Uint8Array | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  if (!(source instanceof Uint8Array)) {
    yield* source;
    return;
  }
  // Slice a large array, so that processing it does not block the event loop.
  for (let at = 0; at < source.length; at += fileLimits.uploadSliceBytes) {
    if (at > 0) await nextTurn();
    yield source.subarray(at, at + fileLimits.uploadSliceBytes);
  }
}

function wrongSize(expected: number, size: number): CairnError {
  const came = size > expected ? 'more' : `only ${size}`;
  return new CairnError('invalid_argument', `expected a file of ${expected} bytes, but received ${came}`, {
    subject: { kind: 'parameter', id: 'file_size' },
  });
}

/**
 * The fast path for an in-memory file that is too short to split: at most one chunk, and its manifest. Resolves when
 * both are durable.
 */
async function storeWhole(
  store: Pick<BlobStore, 'write'>,
  builder: ManifestBuilder,
  bytes: Uint8Array,
): Promise<Manifest> {
  if (bytes.length === 0) return builder.finish();
  // As text, because a buffer from native code costs more than the hash.
  const sha256 = hashOfKey(hash('sha256', bytes, 'binary'));
  const chunk: Chunk = { digest: digestChunk(bytes), sha256 };
  await builder.add(chunk);
  const [manifest] = await Promise.all([
    builder.finish(),
    store.write(bytes, { expect: chunk.digest, isVerified: true, collectable: true }),
  ]);
  return manifest;
}
