// The file client for Node: versioned, named files over the LumeoFS API, with failover between servers.

import type { Readable } from 'node:stream';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Bytes } from '../../base/bytes.js';
import { type Clock, sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { clientLimits } from '../../base/limits/client.js';
import { fileLimits } from '../../base/limits/file.js';
import { type BoundedMap, boundedMap } from '../../base/memory/bounded-map.js';
import { ordinaryFile } from '../../base/node/ordinary-file.js';
import { type Random, systemRandom } from '../../base/random.js';
import { refuseRestrictions } from '../../base/restrictions.js';
import { kib } from '../../base/units.js';
import { formatChunkId } from '../../format/chunk/chunk.js';
import { arrayArgument, type HashInput, hashArgument, stringArgument, wrongType } from '../arguments.js';
import { bytesArgument, type ContentInput, isBytesInput, sourceArgument } from '../content-argument.js';
import { fileChunks } from '../local/file-chunks.js';
import { withSpooled } from '../local/spool.js';
import type { CompressionMode, Credentials, Timeouts, Traffic } from '../transport/connect-options.js';
import { totalTraffic } from '../transport/link.js';
import { BasicFileClient, type DownloadFileOptions, type UploadFileOptions } from './basic-file-client.js';
import { type BatchCall, type BatchDownloaded, type BatchUploaded, uploadForm } from './batch.js';
import { gzipped, nextPartBytes } from './compressed-body.js';
import { FileDeltas } from './file-deltas.js';
import { type DownloadAllOptions, FileDownloads, type KnownFile } from './file-downloads.js';
import type { FileDetails, RebalanceStatus, UploadedFile } from './file-shapes.js';
import { formOf, type NamedContent } from './form-body.js';
import { filePath, getCall, jsonBody, query } from './http-call.js';
import { HttpCaller } from './http-caller.js';
import { dataOf, piecesOf } from './read-body.js';
import { type ReadFrom, ResumableSession } from './resumable-session.js';
import { resumableUpload } from './resumable-upload.js';

/** Defaults: retries, initial backoff, and cached files. */
const fileRetriesCount = 3;
const fileRetryMilliseconds = 1000;
const fileCacheCountDefault = 1000;
/** How often a client polls the progress of its recovery task. */
const recoveryPollMilliseconds = 300;
/** Smallest file for which a resumable upload looks for an earlier version. */
const deltaFileBytesMin = 4 * kib;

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
   * slow. `false` means `never`. `true` always uses gzip, which servers before 0.3.0 support too.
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
  readonly #usesGzip: boolean;
  /** Undefined if delta transfers are off. */
  readonly #deltas: FileDeltas | undefined;
  readonly #downloads: FileDownloads;

  /** Throws `invalid_argument` for an invalid address. */
  constructor(
    { enableCache = false, cacheSize = fileCacheCountDefault, delta = true, ...options }: FileClientOptions,
    clock: Clock = systemClock,
    random: Random = systemRandom,
  ) {
    const usesGzip = options.compression === true;
    const caller = new HttpCaller(
      {
        ...options,
        compression: options.compression === true ? 'never' : options.compression,
        connectTimeoutMilliseconds: options.connectTimeoutMilliseconds ?? clientLimits.clientConnectMilliseconds,
        timeoutMilliseconds: options.timeoutMilliseconds ?? clientLimits.clientSilenceMilliseconds,
        retryCount: options.retryCount ?? fileRetriesCount,
        retryIntervalMilliseconds: options.retryIntervalMilliseconds ?? fileRetryMilliseconds,
        maxConnections: options.maxConnections ?? clientLimits.fileConnectionsCount,
      },
      clock,
      random,
    );
    super({
      calls: caller,
      random,
      openSession: (state, sender) =>
        new ResumableSession(
          {
            calls: caller,
            clock,
            sender,
            prepare: usesGzip ? gzipped : undefined,
            nextPartBytes: (readyBytes) => nextPartBytes(caller.link, readyBytes),
          },
          state,
        ),
      onChange: (fileId) => this.#cache?.delete(fileId),
    });
    this.#caller = caller;
    this.#clock = clock;
    this.#random = random;
    this.#usesGzip = usesGzip;
    const { addresses } = options;
    const cachedCountMax = Math.min(Math.floor(cacheSize), Number.MAX_SAFE_INTEGER);
    this.#cache = enableCache && cachedCountMax > 0 ? boundedMap(cachedCountMax) : undefined;
    this.#deltas = delta ? new FileDeltas({ addresses, options, calls: caller, files: this }) : undefined;
    const idOf = this.idOf.bind(this);
    this.#downloads = new FileDownloads({ caller, usesGzip, deltas: this.#deltas, files: this, idOf });
  }

  /** Stores bytes, a string (as UTF-8), a `Blob` or a stream under a name. Sends only what the latest version lacks. */
  override async upload(name: string, content: ContentInput, options: UploadFileOptions = {}): Promise<UploadedFile> {
    this.checkUpload(options);
    if (!isBytesInput(content) && !(content instanceof Blob)) return this.#uploadSpooled(name, content, options);
    const source = isBytesInput(content) ? bytesArgument(content, 'content') : content;
    const [size, type] = source instanceof Blob ? [source.size, source.type || undefined] : [source?.byteLength];
    const isLarge = size > clientLimits.batchedBlobBytesMax;
    const stored = isLarge
      ? await this.#uploadDelta(name, size, () => source, { contentType: type, ...options })
      : undefined;
    return stored ?? super.upload(name, source, options);
  }

  #uploadSpooled(name: string, content: ContentInput, options: UploadFileOptions): Promise<UploadedFile> {
    stringArgument(name, 'name');
    return this.#caller.pending.run(options.signal, (signal) =>
      withSpooled(sourceArgument(content, 'content'), signal, (whole) =>
        whole instanceof Uint8Array
          ? this.upload(name, whole, { ...options, signal })
          : this.uploadResumable(name, whole.size, whole.read, { ...options, signal }),
      ),
    );
  }

  /** Resolves to undefined if the whole content must be uploaded. */
  async #uploadDelta(
    ...[name, size, open, options]: Parameters<FileDeltas['upload']>
  ): Promise<UploadedFile | undefined> {
    // A delta carries no other condition than `fail`.
    if (options.ifMatch !== undefined || !['version', 'fail'].includes(options.ifExists ?? 'version')) return undefined;
    const stored = await this.#deltas?.upload(stringArgument(name, 'name'), size, open, options);
    if (stored === undefined) return undefined;
    this.#cache?.delete(stored.file_id);
    options.onProgress?.(size);
    return stored;
  }

  /**
   * Stores content that can be reread from any offset. Sends only what the latest version lacks, if they are similar.
   * Otherwise it resumes an interrupted upload if the checksums of its stored chunks match the start of this content.
   */
  async uploadResumable(
    name: string,
    size: number,
    read: ReadFrom,
    options: UploadFileOptions = {},
  ): Promise<UploadedFile> {
    if (typeof read !== 'function') throw wrongType('read', 'a function', read);
    this.checkUpload(options);
    const list = () => this.listUploadSessions({ pageSize: fileLimits.filesPageCountMax });
    // Started early, so that looking for an earlier version adds no round trip to a first upload.
    const listed = [list()];
    listed[0]!.catch(() => {});
    const isLarge = size >= deltaFileBytesMin;
    const stored = isLarge ? await this.#uploadDelta(name, size, () => read(0), options) : undefined;
    if (stored !== undefined) return stored;
    return resumableUpload({
      name,
      size,
      ifExists: options.ifExists ?? 'version',
      copiesMin: options.copiesMin,
      read,
      list: () => listed.pop() ?? list(),
      create: () => this.createUploadSession(name, size, { ...options, ifMatch: undefined }),
      send: async (session) => {
        options.onProgress?.(session.uploadedSize);
        // Gzip needs each part in memory.
        if (this.#usesGzip) return this.resume(session, read(session.uploadedSize), options);
        await session.uploadRest(read, options);
        return this.resume(session, [], options);
      },
    });
  }

  /** Stores a regular local file, resuming like `uploadResumable`. Throws `invalid_argument` if it is unreadable. */
  async uploadFile(name: string, path: string, options?: UploadFileOptions): Promise<UploadedFile> {
    const { size } = await ordinaryFile(path);
    return this.uploadResumable(name, size, (start) => fileChunks(path, size, start), options);
  }

  /**
   * Stores up to 1,000 files in one request, and returns their results in order. If a stream fails, the connection is
   * lost or the signal is aborted, the whole call fails, but earlier files may have been stored.
   */
  async uploadBatch(files: readonly NamedContent[], call: BatchCall = {}): Promise<BatchUploaded[]> {
    if (!Array.isArray(files)) throw wrongType('files', 'an array', files);
    checkBatch(files.length);
    for (const given of [call, ...files]) refuseRestrictions('overwrite', given, { ifExists: call.ifExists });
    if (files.length === 0) return [];
    const form = formOf(files, this.#random);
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
  startRebalance({
    bytesPerSecond,
    signal,
  }: {
    readonly bytesPerSecond?: number | undefined;
    readonly signal?: AbortSignal | undefined;
  } = {}): Promise<RebalanceStatus> {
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

  /**
   * Streams a file or a range. A whole file is verified against its manifest, and the stream fails with `corrupt` on a
   * mismatch. A range is not verified. The caller must consume or destroy the stream.
   */
  downloadStream(file: string, options: DownloadFileOptions = {}): Promise<Readable> {
    return this.#downloads.stream(file, options);
  }

  /** Like `downloadStream`, but returns the content in one buffer. */
  async download(file: string, options?: DownloadFileOptions): Promise<Buffer & Bytes> {
    const pieces: Uint8Array[] = [];
    const body = await this.downloadStream(file, options);
    for await (const piece of piecesOf(body, options?.signal)) pieces.push(piece);
    return Buffer.concat(pieces);
  }

  /**
   * Streams a file's latest version, or the one that `info` or `list` returned, verified against its manifest (`corrupt` on a mismatch).
   * Resumes if the connection breaks. Leaving the loop closes the connection.
   */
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
