// The file client for Node: versioned, named files over the LumeoFS API, with failover between servers.

import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { type BoundedMap, boundedMap } from '../../base/bounded-map.js';
import type { Bytes } from '../../base/bytes.js';
import { type Clock, sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type LocalBase, type LocalFile, openLocalBase } from '../../base/node/local-base.js';
import { ordinaryFile } from '../../base/node/ordinary-file.js';
import { type Random, systemRandom } from '../../base/random.js';
import { formatChunkId } from '../../format/chunk/chunk.js';
import { hashEngine } from '../../lib/blake3/hasher.js';
import {
  arrayArgument,
  checkRangeOptions,
  type HashInput,
  hashArgument,
  stringArgument,
  wrongType,
} from '../arguments.js';
import { bytesArgument, type ContentInput, isBytesInput, sourceArgument } from '../content-argument.js';
import { fileChunks } from '../local/file-chunks.js';
import { withSpooled } from '../local/spool.js';
import type { CompressionMode, Credentials, Timeouts, Traffic } from '../transport/connect-options.js';
import type { ReuseOptions } from '../transport/delta-calls.js';
import { totalTraffic } from '../transport/link.js';
import { AdaptiveBody, streamOf, type WholeResponse } from './adaptive-body.js';
import { BasicFileClient, type DownloadFileOptions, type UploadFileOptions } from './basic-file-client.js';
import { type BatchCall, type BatchDownloaded, type BatchUploaded, downloadParts, uploadForm } from './batch.js';
import {
  type CheckDeps,
  manifestNamedBy,
  type NamedManifest,
  openFileCheck,
  refuseForeignContent,
  wantsManifest,
} from './checked-download.js';
import { gzipped, nextPartBytes } from './compressed-body.js';
import { FileDeltas } from './file-deltas.js';
import type { FileDetails, FileEntry, RebalanceStatus, UploadedFile } from './file-shapes.js';
import { formOf, type NamedContent } from './form-body.js';
import { filePath, jsonBody, query } from './http-call.js';
import { HttpCaller } from './http-caller.js';
import { dataOf, piecesOf } from './read-body.js';
import { rangeHeader } from './requested-range.js';
import { rangeOfResponse } from './response-range.js';
import { type ReadFrom, ResumableSession } from './resumable-session.js';
import { resumableUpload } from './resumable-upload.js';
import { type OpenedDownload, resumedDownload } from './resumed-download.js';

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

export interface DownloadAllOptions extends ReuseOptions {
  /** A local file that resembles this one, such as an earlier version. Only the chunks that it lacks are fetched. */
  readonly like?: LocalFile | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The result of a chunk recovery. */
export interface RecoveredChunks {
  readonly verified_chunks: number;
  /** The number of missing or damaged replicas that were repaired. */
  readonly mended_copies: number;
  /** The ids of chunks with no intact replica. */
  readonly lost_chunks: readonly string[];
}

interface OpenedFile extends OpenedDownload {
  readonly manifest: NamedManifest | undefined;
}

interface FileResponse extends OpenedFile, WholeResponse {
  readonly body: Readable;
  /** The length of the content in the body, if the response declares it. */
  readonly size: number | undefined;
}

/** The server compresses only if the client prefers the coding to identity. */
const prefers = (coding: 'gzip' | 'zstd') => ({ 'accept-encoding': `${coding}, identity;q=0.5` });

const json = (path: string, signal?: AbortSignal) => ({ method: 'GET', path, isIdempotent: true, signal }) as const;

export class FileClient extends BasicFileClient<ResumableSession> {
  readonly #caller: HttpCaller;
  readonly #clock: Clock;
  readonly #random: Random;
  /** By file id. Each use of an entry revalidates it with the server. */
  readonly #cache: BoundedMap<string, { readonly etag: string; readonly info: FileDetails }> | undefined;
  readonly #usesGzip: boolean;
  /** Undefined if delta transfers are off. */
  readonly #deltas: FileDeltas | undefined;

  /** Throws `invalid_argument` for an invalid address. */
  constructor(
    { enableCache = false, cacheSize = limits.fileCacheCountDefault, delta = true, ...options }: FileClientOptions,
    clock: Clock = systemClock,
    random: Random = systemRandom,
  ) {
    const usesGzip = options.compression === true;
    const caller = new HttpCaller(
      {
        ...options,
        compression: options.compression === true ? 'never' : options.compression,
        connectTimeoutMilliseconds: options.connectTimeoutMilliseconds ?? limits.clientConnectMilliseconds,
        timeoutMilliseconds: options.timeoutMilliseconds ?? limits.clientSilenceMilliseconds,
        retryCount: options.retryCount ?? limits.fileRetriesCount,
        retryIntervalMilliseconds: options.retryIntervalMilliseconds ?? limits.fileRetryMilliseconds,
        maxConnections: options.maxConnections ?? limits.fileConnectionsCount,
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
  }

  /** Stores bytes, a string (as UTF-8), a `Blob` or a stream under a name. Sends only what the latest version lacks. */
  override async upload(name: string, content: ContentInput, options: UploadFileOptions = {}): Promise<UploadedFile> {
    if (!isBytesInput(content) && !(content instanceof Blob)) return this.#uploadSpooled(name, content, options);
    const source = isBytesInput(content) ? bytesArgument(content, 'content') : content;
    const [size, type] = source instanceof Blob ? [source.size, source.type || undefined] : [source?.byteLength];
    const isLarge = size > limits.batchedBlobBytesMax;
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
    const list = () => this.listUploadSessions({ pageSize: limits.filesPageCountMax });
    // Started early, so that looking for an earlier version adds no round trip to a first upload.
    const listed = [list()];
    listed[0]!.catch(() => {});
    const isLarge = size >= limits.deltaFileBytesMin;
    const stored = isLarge ? await this.#uploadDelta(name, size, () => read(0), options) : undefined;
    if (stored !== undefined) return stored;
    return resumableUpload({
      name,
      size,
      ifExists: options.ifExists ?? 'version',
      copiesMin: options.copiesMin,
      read,
      list: () => listed.pop() ?? list(),
      create: () => this.createUploadSession(name, size, options),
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
      await this.#caller.pending.run(signal, (linked) => sleep(this.#clock, limits.recoveryPollMilliseconds, linked));
      throwIfCanceled(signal);
      task = await this.#caller.data(json(`/api/v1/recovery/${encodeURIComponent(task.task_id)}`, signal));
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
    return this.#caller.data(json('/api/v1/rebalance/status', signal));
  }

  /**
   * Streams a file or a range. A whole file is verified against its manifest, and the stream fails with `corrupt` on a
   * mismatch. A range is not verified. The caller must consume or destroy the stream.
   */
  async downloadStream(file: string, options: DownloadFileOptions = {}): Promise<Readable> {
    checkRangeOptions(options);
    const { version, start = 0, length, signal } = options;
    if (length === 0) return Readable.from([]);
    const fileId = await this.idOf(file, signal);
    if (start !== 0 || length !== undefined) return (await this.#request(fileId, options, undefined)).body;
    const { body, manifest } = await this.#open(fileId, options, undefined);
    if (manifest === undefined) {
      // A proxy dropped the ETag, so the response does not identify its version.
      body.destroy();
      return Readable.from(this.downloadAll(await this.info(fileId, { version }), { signal }), { objectMode: false });
    }
    try {
      const check = await openFileCheck(manifest, this.#checkDeps(signal));
      return streamOf(check(piecesOf(body, signal)), body);
    } catch (error) {
      body.destroy();
      throw error;
    }
  }

  /** Like `#request`, but a whole file follows the link's decision to compress. Pass its `size` if that is known. */
  async #open(
    fileId: string,
    options: DownloadFileOptions,
    tag: string | undefined,
    size?: number,
  ): Promise<OpenedFile> {
    const first = await this.#request(fileId, options, tag);
    const { link } = this.#caller;
    // Without an ETag, a second request could get another version.
    if (link.mode !== 'auto' || options.start || first.tag === undefined) return first;
    const open = (start: number) => this.#request(fileId, { ...options, start }, first.tag);
    return { ...first, body: new AdaptiveBody(first, { link, size: size ?? first.size, open }) };
  }

  /** Throws `conflict` if the content's ETag differs from `tag`. */
  async #request(
    fileId: string,
    { version, start = 0, length, signal }: DownloadFileOptions,
    tag: string | undefined,
  ): Promise<FileResponse> {
    const part = { start, length };
    const isWhole = start === 0 && length === undefined;
    // Only whole files are compressed, because ranges refer to uncompressed offsets.
    const askedForZstd = isWhole && this.#caller.link.compressesResponses;
    const headers = {
      ...(askedForZstd ? prefers('zstd') : isWhole && this.#usesGzip && prefers('gzip')),
      ...(isWhole && wantsManifest),
      ...(tag !== undefined && { 'if-range': tag }),
      ...rangeHeader(part),
    };
    const path = `${filePath(fileId)}${query({ version })}`;
    const response = await this.#caller.call({ ...json(path, signal), headers });
    // A weak ETag means the same content, compressed in transit.
    const found = response.headers.etag?.replace(/^W\//, '');
    const header = (name: string) => response.headers[name] as string | undefined;
    try {
      refuseForeignContent(header);
      if (tag !== undefined && found !== tag) throw new CairnError('conflict', 'the file changed during the download');
    } catch (error) {
      response.body.destroy();
      throw error;
    }
    const [encoding, bodyBytes] = [header('content-encoding'), header('content-length')];
    return {
      body: rangeOfResponse(response, part),
      tag: found,
      manifest: manifestNamedBy(header),
      size: encoding === undefined && bodyBytes !== undefined ? Number(bodyBytes) : undefined,
      askedForZstd,
      isZstd: encoding === 'zstd',
    };
  }

  #checkDeps(signal: AbortSignal | undefined): CheckDeps {
    return { engine: hashEngine, signal, call: (call) => this.#caller.call({ ...call, servesDownload: true }) };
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
  async *downloadAll(
    given: string | (FileEntry & Pick<FileDetails, 'manifest'>),
    { like, ...options }: DownloadAllOptions = {},
  ): AsyncGenerator<Uint8Array> {
    const file = typeof given === 'string' ? await this.info(given) : given;
    if (typeof file?.file_size !== 'number') throw wrongType('file', 'a name, an id or the result of info()', file);
    const { file_id: fileId, version, file_size: size } = file;
    if (size === 0) return;
    const base = like === undefined || this.#deltas === undefined ? undefined : await openLocalBase(like, size);
    if (base !== undefined) return yield* this.#downloadDelta(file, base, options);
    const { signal } = options;
    const open = (start: number, tag: string | undefined) => this.#open(fileId, { version, start, signal }, tag, size);
    const first = await open(0, undefined);
    try {
      const root = file.manifest ?? first.manifest?.root ?? (await this.#manifestOf(file, signal));
      const manifest =
        root === undefined ? undefined : { root: hashArgument(root, 'file.manifest'), inline: first.manifest?.inline };
      const check = await openFileCheck(manifest, this.#checkDeps(signal));
      const unread = [first];
      yield* check(resumedDownload({ size, signal, open: async (start, tag) => unread.pop() ?? open(start, tag) }));
    } finally {
      first.body.destroy();
    }
  }

  /** Closes `base`. */
  async *#downloadDelta(
    file: FileEntry & Pick<FileDetails, 'manifest'>,
    base: LocalBase,
    { onReused, signal: callerSignal }: DownloadAllOptions,
  ): AsyncGenerator<Uint8Array> {
    const { file_id: fileId, version, file_size: size } = file;
    const { signal, release } = this.#caller.pending.link(callerSignal);
    try {
      const manifest = file.manifest ?? (await this.#manifestOf(file, signal));
      if (manifest === undefined) return yield* this.downloadAll(file, { signal });
      const hash = hashArgument(manifest, 'file.manifest');
      const check = await openFileCheck({ root: hash }, this.#checkDeps(signal));
      const rest = (from: number) =>
        resumedDownload({
          size: size - from,
          signal,
          open: (start, tag) => this.#open(fileId, { version, start: from + start, signal }, tag),
        });
      const client = await this.#deltas!.client();
      yield* check(client.download({ content: { kind: 'manifest', hash }, size, base, rest, onReused, signal }));
    } finally {
      release();
      await base.close();
    }
  }

  async #manifestOf({ file_id, version }: FileEntry, signal: AbortSignal | undefined): Promise<string | undefined> {
    const path = `${filePath(file_id)}/info${query({ version })}`;
    return (await this.#caller.data<FileDetails>({ ...json(path, signal), servesDownload: true })).manifest;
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
    if (fileIds.length === 0) return;
    const uncheckable = yield* downloadParts(this.#caller, fileIds, this.#checkDeps(signal));
    for (const fileId of uncheckable) yield* this.#downloadAlone(fileId, signal);
  }

  /** Downloads one item of a batch with separate requests. */
  async *#downloadAlone(fileId: string, signal: AbortSignal | undefined): AsyncGenerator<BatchDownloaded> {
    throwIfCanceled(signal);
    const info = await this.info(fileId).catch((error: unknown) => {
      if (error instanceof CairnError && ['not_found', 'invalid_argument'].includes(error.code)) return error;
      throw error;
    });
    if (info instanceof CairnError) return yield { fileId, error: info };
    const content = this.downloadAll(info, { signal });
    try {
      yield { fileId, fileName: posix.basename(info.file_name), fileSize: info.file_size, content };
    } finally {
      await content.return(undefined);
    }
  }

  /** Returns a file's details. Throws `not_found` if the file or version does not exist. */
  override async info(file: string, { version }: { readonly version?: number | undefined } = {}): Promise<FileDetails> {
    const fileId = await this.idOf(file);
    const path = `${filePath(fileId)}/info${query({ version })}`;
    const known = version === undefined ? this.#cache?.get(fileId) : undefined;
    const response = await this.#caller.call({ ...json(path), headers: known && { 'if-none-match': known.etag } });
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
  if (count <= limits.batchFilesCountMax) return;
  throw new CairnError('too_large', `a batch is limited to ${limits.batchFilesCountMax} files, but has ${count}`);
}
