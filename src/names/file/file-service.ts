// Files with names and versions, whose bytes are chunks in a blob store. The store has the chunks
// and the manifests, the metadata has the names and versions. A version is added only when
// everything that it needs is durable, so readers never see an incomplete one. Deleting a file
// deletes its rows in the metadata. Its chunks are then collected, unless something else needs them.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { interruptible, refuseWhenCanceled } from '../../base/async/interruptible.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KeepRule } from '../../base/keep-rule.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { type Chunking, uncutBytesMax } from '../../format/chunk/chunking.js';
import { type Manifest, ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import type { PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { KvStore } from '../../meta/kv.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { StoreSpill } from './chunk-spill.js';
import { ChunkWriter } from './chunk-writer.js';
import { FileCatalog, type PruneOptions } from './file-catalog.js';
import type { FileCounts, FileInfo, PageOf, PageRequest, StoredFile } from './file-info.js';
import { checkContentType, checkFileName } from './file-name.js';
import { builderNeed, manifestsNeed } from './file-roots.js';
import { chunksPage, firstChunksOfNew, listChunks } from './list-chunks.js';
import { type FolderPage, type FolderRequest, listFolder } from './list-folder.js';
import { MinReplicasStore } from './min-replicas-store.js';
import { type FoundVersion, type OpenFile, openFile } from './open-file.js';
import { resolvePage } from './page.js';
import { storeWhole } from './store-whole.js';
import { storedManifest } from './stored-manifest.js';
import type { Condition } from './version-adder.js';

export interface FileServiceDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  /** How files are cut. May change from one start to the next: manifests do not depend on it. */
  readonly chunking: Chunking;
  /** Limits the memory that uploads and reads take beyond the little that each has from the start. */
  readonly budget: ByteBudget;
  /** Shared with others who change files; by default each has its own. */
  readonly catalog?: FileCatalog | undefined;
}

export interface UploadOptions {
  /** What to do if the name is taken: add a version (the default), or fail with `already_exists`. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  /** Called with the file that has the name: before the bytes are read, and again before the change. */
  readonly when?: Condition | undefined;
  readonly contentType?: string | undefined;
  /** If there are more bytes or fewer, the upload fails with `invalid_argument`. */
  readonly expectedSize?: number | undefined;
  /** On how many nodes all of its chunks must be at least: see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
  /** Ends the upload with `canceled`, and no version is made. */
  readonly signal?: AbortSignal | undefined;
}

export interface WhichVersion {
  /** The latest, unless it is given. */
  readonly version?: number | undefined;
}

export class FileService {
  readonly #deps: FileServiceDeps;
  readonly #catalog: FileCatalog;
  /** Longest file that is stored without cutting it. */
  readonly #wholeBytesMax: number;

  constructor(deps: FileServiceDeps) {
    this.#deps = deps;
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.#wholeBytesMax = Math.min(uncutBytesMax(deps.chunking), limits.packedBlobBytesMax);
  }

  /**
   * Stores a file, or a new version of the file that has the name. Resolves when it is durable. Each piece of a stream is
   * read before the next is asked for, and is not kept. A failed upload leaves no version, and its chunks are collected.
   */
  async upload(
    name: string,
    source: Uint8Array | AsyncIterable<Uint8Array>,
    { ifExists = 'version', when, contentType, expectedSize, copiesMin, signal }: UploadOptions = {},
  ): Promise<StoredFile> {
    checkFileName(name);
    checkContentType(contentType);
    await this.#catalog.checkNew({ name, ifExists, when });
    const { retention } = this.#deps;
    const store = copiesMin ? new MinReplicasStore(this.#deps.store, copiesMin) : this.#deps.store;
    const { deletedCount } = retention;
    const builder = new ManifestBuilder(store);
    const need = builderNeed(store, builder);
    const release = retention.hold(need);
    try {
      const manifest = await this.#store(store, builder, source, { expectedSize, signal });
      // This must come before the version is added. If it failed afterwards,
      // the client would upload the file again, although it is stored.
      const chunks = await firstChunksOfNew(store, manifest, builder);
      refuseWhenCanceled(signal);
      const info = await this.#catalog.add({ name, manifest, contentType, ifExists, when, deletedCount });
      return { chunks, ...info };
    } catch (error) {
      retention.release(need);
      throw error;
    } finally {
      release();
    }
  }

  /**
   * Makes a file, or its next version, of chunks that are stored already, by the root of their manifest. If the latest version has this
   * content, it stays the latest. `failed_precondition` if some of it is missing, `too_large` if it expands to too much.
   */
  async addStored(
    name: string,
    root: BlobHash,
    { ifExists = 'version', when, contentType, signal }: Omit<UploadOptions, 'expectedSize' | 'copiesMin'> = {},
  ): Promise<FileInfo> {
    checkFileName(name);
    checkContentType(contentType);
    const { store, retention } = this.#deps;
    const { deletedCount } = retention;
    const manifest = await storedManifest(store, root, signal);
    return this.#catalog.add({ name, manifest, contentType, ifExists, when, deletedCount, keepsEqual: true });
  }

  /** Resolves when all chunks and the manifest are durable. */
  async #store(
    store: BlobStore,
    builder: ManifestBuilder,
    source: Uint8Array | AsyncIterable<Uint8Array>,
    { expectedSize, signal }: Pick<UploadOptions, 'expectedSize' | 'signal'>,
  ): Promise<Manifest> {
    if (source instanceof Uint8Array && source.length <= this.#wholeBytesMax) {
      if (expectedSize !== undefined && source.length !== expectedSize) throw wrongSize(expectedSize, source.length);
      return storeWhole(store, builder, source);
    }
    const { chunking, budget } = this.#deps;
    const openSpill = async () => new StoreSpill(store);
    return receive(new ChunkWriter({ store, chunking, budget, openSpill, builder }), source, expectedSize, signal);
  }

  /** Throws `not_found` if there is no such file or version. */
  async info(fileId: string, options: WhichVersion = {}): Promise<FileInfo> {
    return (await this.find(fileId, options)).info;
  }

  /** The file that has exactly this name. */
  findByName(name: string): Promise<FileInfo | undefined> {
    return this.#catalog.findByName(name);
  }

  /** Throws `not_found` if there is no such file or version. The result need not be closed. */
  async open(fileId: string, options: WhichVersion = {}): Promise<OpenFile> {
    const { store, budget, clock } = this.#deps;
    return openFile(await this.find(fileId, options), { store, budget, clock, hold: (root) => this.hold(root) });
  }

  /** For those who read chunks by themselves. Throws `not_found` if there is no such file or version. */
  find(fileId: string, { version }: WhichVersion = {}): Promise<FoundVersion> {
    return this.#catalog.find(fileId, version);
  }

  /** Keeps what a version needs, also when the file is deleted, until the returned function is called. */
  hold(manifest: BlobHash): () => void {
    const { store, retention } = this.#deps;
    return retention.hold(manifestsNeed(store, [manifest]));
  }

  /**
   * The latest version of each file, sorted by the UTF-8 of the names. A
   * distant page costs more, since the names before it are passed over.
   */
  async list({
    prefix = '',
    ...page
  }: PageRequest & { readonly prefix?: string | undefined } = {}): Promise<PageOf<FileInfo>> {
    return this.#catalog.list(prefix, page);
  }

  /** The files and folders right below a prefix. Pages are as long as those of `list`. */
  folder({
    prefix,
    after,
    pageSize,
  }: Pick<FolderRequest, 'prefix' | 'after'> & Pick<PageRequest, 'pageSize'>): Promise<FolderPage> {
    return listFolder(this.#deps.kv, { prefix, after, limit: resolvePage({ pageSize }).pageSize });
  }

  /** Deletes a file with all its versions. Throws `not_found` if there is no such file. */
  delete(fileId: string, { when }: { readonly when?: Condition | undefined } = {}): Promise<void> {
    return this.#catalog.delete(fileId, when);
  }

  /** The newest version comes first. Throws `not_found` if there is no such file. */
  versions(fileId: string, page: PageRequest = {}): Promise<PageOf<FileInfo>> {
    return this.#catalog.versions(fileId, page);
  }

  /**
   * Removes versions that the rule does not keep, the newest of them first, and returns them. If they are as many as
   * `prunedPerTxnCountMax`, there may be more. The latest version stays. Throws `not_found` if there is no such file.
   */
  prune(fileId: string, rule: KeepRule, options?: PruneOptions): Promise<FileInfo[]> {
    return this.#catalog.prune(fileId, rule, options);
  }

  /** Adds a version with the content of an earlier one. Throws `not_found` if there is no such file or version. */
  restore(
    fileId: string,
    version: number,
    { when }: { readonly when?: Condition | undefined } = {},
  ): Promise<FileInfo> {
    return this.#catalog.restore(fileId, version, when);
  }

  /** The chunks of a version, in order. Throws `not_found` if there is no such file or version. */
  async chunks(
    fileId: string,
    { version, ...request }: PageRequest & { readonly version?: number | undefined } = {},
  ): Promise<PageOf<PlacedChunk>> {
    const { page, pageSize, skip } = chunksPage(request);
    const { manifest } = await this.#catalog.find(fileId, version);
    return {
      items: await listChunks(this.#deps.store, manifest, skip, pageSize),
      total: manifest.chunkCount,
      page,
      pageSize,
    };
  }

  /** Cheap, since the sums are stored and not computed. */
  counts(): Promise<FileCounts> {
    return this.#catalog.counts();
  }
}

async function receive(
  writer: ChunkWriter,
  source: Uint8Array | AsyncIterable<Uint8Array>,
  expectedSize: number | undefined,
  signal: AbortSignal | undefined,
): Promise<Manifest> {
  try {
    let size = 0;
    for await (const piece of interruptible(piecesOf(source), signal)) {
      size += piece.length;
      if (expectedSize !== undefined && size > expectedSize) throw wrongSize(expectedSize, size);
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
  // All of a large array in one turn of the event loop would hold up everybody else.
  for (let at = 0; at < source.length; at += limits.uploadSliceBytes) {
    if (at > 0) await nextTurn();
    yield source.subarray(at, at + limits.uploadSliceBytes);
  }
}

function wrongSize(expected: number, size: number): CairnError {
  const came = size > expected ? 'more' : `only ${size}`;
  return new CairnError('invalid_argument', `the file was to have ${expected} bytes, but ${came} came`, {
    subject: { kind: 'parameter', id: 'file_size' },
  });
}
