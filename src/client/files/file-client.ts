// The file client for Node: versioned, named files over the LumeoFS API, with failover between servers.

import { createHash } from 'node:crypto';
import type { Readable } from 'node:stream';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Bytes } from '../../base/bytes.js';
import { type Clock, sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { clientLimits } from '../../base/limits/client.js';
import { type BoundedMap, boundedMap } from '../../base/memory/bounded-map.js';
import { type Random, systemRandom } from '../../base/random.js';
import { formatChunkId } from '../../format/chunk/chunk.js';
import {
  arrayArgument,
  checkOptionNames,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongType,
} from '../arguments.js';
import type { ContentInput } from '../content-argument.js';
import type { CompressionMode, Credentials, Timeouts, Traffic } from '../transport/connect-options.js';
import { totalTraffic } from '../transport/link.js';
import { withSharedToken } from '../transport/token-source.js';
import { BasicFileClient, type DownloadFileOptions, type UploadFileOptions } from './basic-file-client.js';
import { type BatchCall, type BatchDownloaded, type BatchUploaded, uploadForm } from './batch.js';
import { partSizer } from './compressed-body.js';
import type { DownloadConsumer, DownloadedContent } from './download.js';
import { FileDeltas } from './file-deltas.js';
import { type DownloadAllOptions, type DownloadOptions, FileDownloads, type KnownFile } from './file-downloads.js';
import type { FileDetails, RebalanceStatus, UploadedFile } from './file-shapes.js';
import { FileUploads } from './file-uploads.js';
import { formOf, type NamedContent } from './form-body.js';
import { filePath, getCall, jsonBody, query } from './http-call.js';
import { HttpCaller } from './http-caller.js';
import { dataOf } from './read-body.js';
import { requireCurrentServer } from './require-current-server.js';
import { type ReadFrom, ResumableSession } from './rereadable-session.js';

/** Defaults: retries, initial backoff, and cached files. */
const fileRetriesCount = 3;
const fileRetryMilliseconds = 1000;
const fileCacheCountDefault = 1000;
/** How often a client polls the progress of its recovery task. */
const recoveryPollMilliseconds = 300;

export interface FileClientOptions extends Credentials, Timeouts {
  /** `HOST:PORT` or URLs. The client fails over to the next one if a server does not respond. */
  readonly addresses: readonly string[];
  /** The maximum number of connections per address; 16 by default. Manifests use a second pool of this size. */
  readonly maxConnections?: number | undefined;
  /** Caches file details, and revalidates them with conditional requests. Off by default. */
  readonly enableCache?: boolean | undefined;
  /** The maximum number of files in the cache; 1,000 by default. */
  readonly cacheSize?: number | undefined;
  /**
   * When to use zstd for uploads and whole-file downloads. `auto`, the default, uses it while the link is measured to be
   * slow. `true` means `auto`, and `false` means `never`.
   */
  readonly compression?: CompressionMode | boolean | undefined;
  /** `false` turns delta transfers off: content is always sent and fetched whole. */
  readonly delta?: boolean | undefined;
}

/** The result of a chunk recovery. */
export interface RecoveredChunks {
  readonly verified_chunks: number;
  /** The number of missing or damaged replicas that were repaired. */
  readonly mended_copies: number;
  /** The ids of chunks with no intact replica. */
  readonly lost_chunks: readonly string[];
}

export class FileClient extends BasicFileClient<ResumableSession> {
  readonly #caller: HttpCaller;
  readonly #clock: Clock;
  readonly #random: Random;
  /** By file id. Each use of an entry revalidates it with the server. */
  readonly #cache: BoundedMap<string, { readonly etag: string; readonly info: FileDetails }> | undefined;
  /** Undefined if delta transfers are off. */
  readonly #deltas: FileDeltas | undefined;
  readonly #uploads: FileUploads;
  readonly #downloads: FileDownloads;

  /** Throws `invalid_argument` for an invalid address. */
  constructor(
    { enableCache = false, cacheSize = fileCacheCountDefault, delta = true, ...given }: FileClientOptions,
    clock: Clock = systemClock,
    random: Random = systemRandom,
  ) {
    const options = withSharedToken(given);
    const caller = new HttpCaller(
      {
        ...options,
        connectTimeoutMilliseconds: options.connectTimeoutMilliseconds ?? clientLimits.clientConnectMilliseconds,
        timeoutMilliseconds: options.timeoutMilliseconds ?? clientLimits.clientSilenceMilliseconds,
        retryCount: options.retryCount ?? fileRetriesCount,
        retryIntervalMilliseconds: options.retryIntervalMilliseconds ?? fileRetryMilliseconds,
        maxConnections: options.maxConnections ?? clientLimits.fileConnectionsCount,
      },
      clock,
      random,
    );
    const onChange = (fileId: string) => this.#cache?.delete(fileId);
    super({
      calls: caller,
      checksumOf: (bytes) => `sha256:${createHash('sha256').update(bytes).digest('hex')}`,
      random,
      openSession: (state, sender) =>
        new ResumableSession({ calls: caller, clock, sender, nextPartBytes: partSizer(caller.link) }, state),
      onChange,
    });
    this.#caller = caller;
    this.#clock = clock;
    this.#random = random;
    const { addresses } = options;
    const cachedCountMax = Math.min(Math.floor(cacheSize), Number.MAX_SAFE_INTEGER);
    this.#cache = enableCache && cachedCountMax > 0 ? boundedMap(cachedCountMax) : undefined;
    this.#deltas = delta ? new FileDeltas({ addresses, options, calls: caller, files: this }) : undefined;
    const uploadSmall = this.uploadSmall.bind(this);
    this.#uploads = new FileUploads({
      pending: caller.pending,
      deltas: this.#deltas,
      files: this,
      uploadSmall,
      onChange,
    });
    const idOf = this.idOf.bind(this);
    this.#downloads = new FileDownloads({ caller, deltas: this.#deltas, files: this, idOf });
  }

  /**
   * Stores bytes, a string (as UTF-8), a `Blob`, a stream, or the local file at a `file:` URL. Up to 1 MiB takes one request.
   * Of larger content, it sends only what the latest version or an interrupted upload lacks, and from 16 MiB what the whole store lacks.
   */
  async upload(name: string, content: ContentInput | URL, options: UploadFileOptions = {}): Promise<UploadedFile> {
    this.checkUpload(options);
    return this.#uploads.upload(stringArgument(name, 'name'), content, options);
  }

  /** `upload` for the path of a regular file. Throws `invalid_argument` if it is unreadable. */
  async uploadFile(name: string, path: string, options: UploadFileOptions = {}): Promise<UploadedFile> {
    this.checkUpload(options);
    return this.#uploads.uploadPath(stringArgument(name, 'name'), path, { keepOnCancel: true, ...options });
  }

  /** `upload` for content that can be reread from any offset. Sends a delta or uses a session, whatever the size. */
  async uploadResumable(
    name: string,
    size: number,
    read: ReadFrom,
    options: UploadFileOptions = {},
  ): Promise<UploadedFile> {
    if (typeof read !== 'function') throw wrongType('read', 'a function', read);
    this.checkUpload(options);
    return this.#uploads.resumable(
      stringArgument(name, 'name'),
      { size, read: (start) => read(start), isCostly: true, mayHaveChanged: async () => false },
      { keepOnCancel: true, ...options },
    );
  }

  /**
   * Stores up to 1,000 files in one request, and returns their results in order. If a stream fails, the connection is
   * lost or the signal is aborted, the whole call fails, but earlier files may have been stored.
   */
  async uploadBatch(files: readonly NamedContent[], call: BatchCall = {}): Promise<BatchUploaded[]> {
    if (!Array.isArray(files)) throw wrongType('files', 'an array', files);
    checkBatch(files.length);
    checkOptionNames(call, { ifExists: true, copiesMin: true, signal: true });
    for (const file of files) checkOptionNames(file, { name: true, content: true, contentType: true });
    if (files.length === 0) return [];
    const form = formOf(files, this.#random);
    if (call.copiesMin !== undefined) await requireCurrentServer(this.#caller, call.signal);
    const names = files.map(({ name }) => name);
    const results = await uploadForm(this.#caller, names, form, call);
    for (const { stored } of results) if (stored !== undefined) this.#cache?.delete(stored.file_id);
    return results;
  }

  /**
   * Repairs the missing and damaged replicas of chunks, and waits until that is done. Requires the admin role. Throws
   * `not_found` if no server has one of the chunks.
   */
  async recoverChunks(chunks: readonly HashInput[], signal?: AbortSignal): Promise<RecoveredChunks> {
    const request = jsonBody({
      chunk_ids: arrayArgument(chunks, 'chunks', hashArgument).map((hash) => formatChunkId({ hash })),
    });
    const start = { method: 'POST', path: '/api/v1/recovery/start', isIdempotent: true, signal, ...request } as const;
    let task = await this.#caller.data<RecoveredChunks & { readonly task_id: string; readonly status: string }>(start);
    while (task.status !== 'completed') {
      await this.#caller.pending.run(signal, (linked) => sleep(this.#clock, recoveryPollMilliseconds, linked));
      throwIfCanceled(signal);
      task = await this.#caller.data(getCall(`/api/v1/recovery/${encodeURIComponent(task.task_id)}`, signal));
    }
    return task;
  }

  /** Starts tracking the pending moves, and rate-limits them until they are done. Requires the admin role. */
  async startRebalance({
    bytesPerSecond,
    signal,
    ...others
  }: {
    readonly bytesPerSecond?: number | undefined;
    readonly signal?: AbortSignal | undefined;
  } = {}): Promise<RebalanceStatus> {
    refuseOtherOptions(others);
    const request = jsonBody({ strategy: 'balance_by_capacity', max_migration_rate: bytesPerSecond });
    return this.#caller.data({
      method: 'POST',
      path: '/api/v1/rebalance/start',
      isIdempotent: true,
      signal,
      ...request,
    });
  }

  rebalanceStatus(signal?: AbortSignal): Promise<RebalanceStatus> {
    return this.#caller.data(getCall('/api/v1/rebalance/status', signal));
  }

  /** Passes the pieces to `to` as they arrive, and resolves to its result. */
  download<T>(file: string | KnownFile, options: DownloadOptions & { readonly to: DownloadConsumer<T> }): Promise<T>;
  /** Replaces the local file at the `file:` URL `to` once the download is complete. Fetches only what a large one lacks. */
  download(file: string | KnownFile, options: DownloadOptions & { readonly to: URL }): Promise<DownloadedContent>;
  /**
   * Returns a file or a range, and resumes if the connection breaks. `file` is a name, an id, or a result of `info` or `list`.
   * A whole file is verified against its manifest (`corrupt` on a mismatch). A range is not verified.
   */
  download(file: string | KnownFile, options?: DownloadOptions): Promise<Buffer & Bytes>;
  download(file: string | KnownFile, options: DownloadOptions = {}): Promise<unknown> {
    return this.#downloads.download(file, options);
  }

  /** `download` as a stream, which the caller must consume or destroy. */
  downloadStream(file: string, options: DownloadFileOptions = {}): Promise<Readable> {
    return this.#downloads.stream(file, options);
  }

  /** `download` of a whole file, as a generator. Leaving the loop closes the connection. */
  downloadAll(given: string | KnownFile, options: DownloadAllOptions = {}): AsyncGenerator<Uint8Array> {
    return this.#downloads.all(given, options);
  }

  /**
   * Downloads up to 1,000 files in one request, and yields each file or its error in order. Each `content` is verified.
   * Throws `unavailable` if the response is interrupted. Leaving the loop closes the connection.
   */
  async *downloadBatch(
    fileIds: readonly string[],
    { signal }: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BatchDownloaded, void, undefined> {
    checkBatch(arrayArgument(fileIds, 'fileIds', stringArgument).length);
    if (fileIds.length > 0) yield* this.#downloads.batch(fileIds, signal);
  }

  /**
   * Compares a local file with a version's manifest, so that the server reads no content. False also if the version is known
   * to be damaged. Undefined if deltas are off, or the server cannot list the chunks; then compare by `digest`.
   */
  equalsLocal(
    file: KnownFile,
    path: string,
    { signal }: { readonly signal?: AbortSignal | undefined } = {},
  ): Promise<boolean | undefined> {
    return this.#caller.pending.run(signal, (linked) =>
      this.#downloads.equalsLocal(file, stringArgument(path, 'path'), linked),
    );
  }

  /** Returns a file's details. Throws `not_found` if the file or version does not exist. */
  override async info(file: string, { version }: { readonly version?: number | undefined } = {}): Promise<FileDetails> {
    const fileId = await this.idOf(file);
    const path = `${filePath(fileId)}/info${query({ version })}`;
    const known = version === undefined ? this.#cache?.get(fileId) : undefined;
    const response = await this.#caller.call({ ...getCall(path), headers: known && { 'if-none-match': known.etag } });
    if (response.status === 304 && known !== undefined) {
      response.body.resume();
      return known.info;
    }
    const data = await dataOf<FileDetails>(response);
    const { etag } = response.headers;
    if (etag !== undefined && version === undefined) this.#cache?.set(fileId, { etag, info: data });
    return data;
  }

  /** Returns the bytes that this client has sent and received so far, as they went over the wire. */
  traffic(): Traffic {
    const all = [this.#caller.traffic.total(), this.#deltas?.traffic()];
    return totalTraffic(all.filter((traffic) => traffic !== undefined));
  }

  /** Closes all connections. Pending calls reject with `canceled`. */
  close(): void {
    this.#caller.close();
    this.#deltas?.close();
  }
}

function checkBatch(count: number): void {
  if (count <= callLimits.batchFilesCountMax) return;
  throw new CairnError('too_large', `a batch is limited to ${callLimits.batchFilesCountMax} files, but has ${count}`);
}
