// Named, versioned files. Chunks and manifests are in the blob store; names and versions are in the metadata. A version
// is committed only after all its blobs are durable, so readers never see an incomplete one. Once the rows of a deleted
// file's versions are gone, GC deletes the chunks that are no longer reachable.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import type { ExpiringVersions, KeepRule } from '../../base/names/keep-rule.js';
import type { Within } from '../../base/names/namespace.js';
import type { PruneOptions } from '../../base/names/prune-batches.js';
import type { Random } from '../../base/random.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import type { Chunking } from '../../format/chunk/chunking.js';
import type { PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { KvStore } from '../../meta/kv.js';
import { ReaderHold } from '../../store/gc/reader-hold.js';
import { checkSha256 } from './check-sha256.js';
import type { DeletedFiles } from './deleted-files.js';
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
import type { DeleteOptions } from './file-remover.js';
import { manifestsReferrer } from './file-roots.js';
import { fileNamesWithin } from './file-rows.js';
import { type FolderScan, folderFiles } from './folder-files.js';
import { chunksPage, listChunks } from './list-chunks.js';
import { type FolderPage, type FolderRequest, listFolder } from './list-folder.js';
import { withMinReplicas } from './min-replicas-store.js';
import { refuseMissingChunks } from './missing-chunks.js';
import { type FoundVersion, type OpenFile, openFile } from './open-file.js';
import { cursorPageSize } from './page.js';
import { PendingVersion, type PendingVersionDeps, type UploadOptions, type VersionSink } from './pending-version.js';
import { checkS3Headers } from './s3-headers.js';
import { storedManifest } from './stored-manifest.js';
import { type UploadFileDeps, uploadFile, type WholeUploadOptions } from './upload-file.js';
import type { Condition, NewVersion } from './version-adder.js';
import { splitAttributes } from './version-attributes.js';
import type { NoOptions, VersionOptions } from './version-options.js';

export interface NamedFilesDeps extends PendingVersionDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  /** May change between restarts: reading a manifest does not depend on it. */
  readonly chunking: Chunking;
  /** Bounds the memory that uploads and reads use beyond their small initial allowance. */
  readonly budget: ByteBudget;
  /** The catalog shared by all writers in the process. Defaults to a private one. */
  readonly catalog?: FileCatalog | undefined;
  /** A linearizable cache in front of the catalog. */
  readonly findByName?: NamedFiles['findByName'];
}

export interface WhichVersion {
  /** Defaults to the latest. */
  readonly version?: number | undefined;
}

interface AddStoredOptions extends VersionOptions, Pick<UploadOptions, 'signal'>, Pick<NewVersion, 'isRestored'> {
  readonly addsEqual?: boolean | undefined;
}

export class NamedFiles {
  readonly mover: FileMover;
  readonly deleted: DeletedFiles;
  readonly digests: FileDigests;
  readonly #catalog: FileCatalog;
  readonly #uploadDeps: UploadFileDeps;

  constructor(private readonly deps: NamedFilesDeps) {
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.mover = this.#catalog.mover;
    this.deleted = this.#catalog.deleted;
    this.digests = new FileDigests({ ...deps, open: (info) => this.openVersion(info) });
    this.#uploadDeps = { ...deps, beginVersion: (name, options) => this.beginVersion(name, options) };
  }

  /**
   * Stores a file, or a new version if the name exists, and resolves when it is durable. A streaming source may reuse
   * its buffer once the next piece is requested. A failed upload creates no version, and GC deletes its chunks.
   */
  upload(name: string, source: BlobSource, options?: WholeUploadOptions): Promise<StoredFile> {
    return uploadFile(this.#uploadDeps, name, source, options);
  }

  /** How new files are cut. */
  get chunking(): Chunking {
    return this.deps.chunking;
  }

  /** For `uploadFile` and `uploadChanges`. The caller has checked the name and the content type, and must close the result. */
  beginVersion(name: string, options: UploadOptions): VersionSink {
    return new PendingVersion(this.deps, this.#catalog, name, options);
  }

  /**
   * Creates a file or version from a manifest whose blobs are already stored. Without `addsEqual`, adds no version if the
   * latest has the same manifest and type. Throws `failed_precondition` if a blob is missing, and `too_large` if the file exceeds the limits.
   */
  async addStored(
    name: string,
    root: BlobHash,
    { isRestored, addsEqual, ...options }: AddStoredOptions = {},
  ): Promise<FileInfo> {
    const { attributes, others } = splitAttributes(options);
    const { ifExists = 'version', when, idempotencyKey, copiesMin, expectedSha256, signal, ...rest } = others;
    rest satisfies NoOptions;
    checkFileName(name);
    checkContentType(attributes.contentType);
    checkS3Headers(attributes.s3Headers);
    const { store, retention, rules } = this.deps;
    const { deletedCount } = retention;
    const manifest = await storedManifest(store, root, signal);
    const added = {
      name,
      manifest,
      attributes,
      ifExists,
      when,
      idempotencyKey,
      deletedCount,
      isRestored,
      skipsIfEqualAfter: addsEqual ? undefined : 0,
    };
    // The quota already counts the version that a retry repeats.
    const retried = await this.#catalog.findRetried(added);
    // A small manifest can describe a huge file, which the server should not read in vain.
    if (expectedSha256 !== undefined && retried === undefined) await rules.checkQuota(name, manifest.bytes);
    if (copiesMin) await refuseMissingChunks(withMinReplicas(store, copiesMin), manifest, signal);
    await checkSha256(this.deps, manifest, expectedSha256, signal);
    return retried ?? this.#catalog.add(added);
  }

  /** Throws `not_found` if there is no such file or version. */
  async info(fileId: string, options: WhichVersion = {}): Promise<FileInfo> {
    return (await this.find(fileId, options)).info;
  }

  findByName(name: string): Promise<FileInfo | undefined> {
    return this.deps.findByName?.(name) ?? this.#catalog.findByName(name);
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
    delimiter,
    after,
    pageSize,
    within,
  }: Omit<FolderRequest, 'limit'> & Within & Pick<PageRequest, 'pageSize'>): Promise<FolderPage> {
    return listFolder(fileNamesWithin(this.deps.kv, within), {
      prefix,
      delimiter,
      after,
      limit: cursorPageSize(pageSize),
    });
  }

  /** Yields all files below a folder, in pages. */
  scan(request: FolderScan): AsyncGenerator<FileInfo[]> {
    return folderFiles(this.deps.kv, request);
  }

  /** Deletes a file, whose versions may get a grace period. Throws `not_found` if there is no such file. */
  delete(fileId: string, options: DeleteOptions = {}): Promise<void> {
    return this.#catalog.delete(fileId, options);
  }

  /** Like `delete`, for the file that has this name at the time of the change. */
  deleteByName(name: string, when?: Condition, purges?: boolean): Promise<void> {
    return this.#catalog.deleteByName(name, { when, purges });
  }

  /**
   * Deletes one version, and the file with its last one. It gets the grace period of a file with one version. No later version of
   * the file gets its number. `when` is called with that version. Throws `not_found`.
   */
  deleteVersion(name: string, version: number, when?: Condition): Promise<void> {
    return this.#catalog.versionRemover.deleteVersion(name, version, when);
  }

  /**
   * Makes a version of a deleted file the latest of its name. Without `version`, takes the file that was deleted last, which
   * returns with its id and all its versions if the name is free. Throws `not_found`.
   */
  async restoreDeleted(
    name: string,
    version: number | undefined,
    { when, writer }: Pick<UploadOptions, 'when' | 'writer'>,
  ): Promise<FileInfo> {
    const back = version === undefined ? await this.deleted.undelete(name, when) : undefined;
    if (back !== undefined) return back;
    const { manifest, contentType, s3Headers } = (await this.deleted.find(name, version)).version;
    const options = { contentType, s3Headers, when, writer, isRestored: true };
    const release = this.hold(manifest);
    return this.addStored(name, manifest, options).finally(release);
  }

  /** Lists versions, newest first. Throws `not_found` if there is no such file. */
  versions(fileId: string, page: PageRequest = {}): Promise<PageOf<FileInfo>> {
    return this.#catalog.versions(fileId, page);
  }

  /** Like `versions`, but starts below a version, so that new versions do not shift the pages. */
  versionsBefore(fileId: string, before: number, pageSize: number): Promise<CursorPage & { total: number }> {
    return this.#catalog.versionsBefore(fileId, before, pageSize);
  }

  /**
   * Removes and returns the versions that the rule does not keep, newest first. Always keeps the latest version. If the
   * result has `prunedPerTxnCountMax` items, call again for more. Throws `not_found` if there is no such file.
   */
  prune(
    fileId: string,
    rule: KeepRule,
    options?: PruneOptions & { readonly when?: Condition | undefined },
  ): Promise<FileInfo[]> {
    return this.#catalog.versionRemover.prune(fileId, rule, options);
  }

  /** Adds a version with the content of an earlier one. Throws `not_found` if there is no such file or version. */
  restore(fileId: string, version: number, options?: Pick<UploadOptions, 'when' | 'writer'>): Promise<FileInfo> {
    return this.#catalog.restore(fileId, version, options);
  }

  /** The file's versions that its namespace's rule will remove after a grace period. Undefined if there are none. */
  expiring(file: FileInfo): Promise<ExpiringVersions | undefined> {
    return this.#catalog.expiring(file);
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
