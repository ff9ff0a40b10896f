// Files by name and version, on any of several servers: the client of the LumeoFS API, as Node has it.

import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { refuseWhenCanceled } from '../../base/async/interruptible.js';
import { type Clock, sleep, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { ordinaryFile, readFileFrom } from '../../base/node/ordinary-file.js';
import { type Random, systemRandom } from '../../base/random.js';
import { formatChunkId } from '../../format/chunk/chunk.js';
import { hashEngine } from '../../lib/blake3/hasher.js';
import { arrayArgument, type HashInput, hashArgument, stringArgument, wrongType } from '../arguments.js';
import type { Credentials, Timeouts } from '../transport/connect-options.js';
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
import { compressed } from './compressed-body.js';
import { FileCache } from './file-cache.js';
import type { FileDetails, FileEntry, UploadedFile } from './file-shapes.js';
import { formOf, type NamedContent } from './form-body.js';
import { filePath, jsonBody, query } from './http-call.js';
import { HttpCaller } from './http-caller.js';
import { dataOf, piecesOf } from './read-body.js';
import { rangeHeader } from './requested-range.js';
import { partOfAnswer } from './response-range.js';
import { type ReadFrom, ResumableSession } from './resumable-session.js';
import { resumableUpload } from './resumable-upload.js';
import { type OpenedDownload, resumedDownload } from './resumed-download.js';

export interface FileClientOptions extends Credentials, Timeouts {
  /** `HOST:PORT` or URLs; if one does not answer, the next is asked. */
  readonly addresses: readonly string[];
  /** The most connections to each address; as many again may fetch manifests for downloads. */
  readonly maxConnections?: number | undefined;
  /** Remember the details of files, and only ask the server whether they still hold. Off by default. */
  readonly enableCache?: boolean | undefined;
  /** The most files whose details are remembered. */
  readonly cacheSize?: number | undefined;
  /** Send gzip, and ask for it on whole downloads. Off by default. */
  readonly compression?: boolean | undefined;
}

/** What became of chunks that were to be recovered. */
export interface RecoveredChunks {
  readonly verified_chunks: number;
  /** Copies that were missing or damaged, and were made again. */
  readonly mended_copies: number;
  /** Ids of the chunks of which no whole copy is left. */
  readonly lost_chunks: readonly string[];
}

/** How far blobs are with moving between the nodes of a cluster. The counts are estimates. */
export interface RebalanceStatus {
  readonly status: 'idle' | 'running' | 'completed';
  readonly migrated_chunks: number;
  readonly total_chunks: number;
}

interface OpenedFile extends OpenedDownload {
  readonly manifest: NamedManifest | undefined;
}

/** Servers of this API compress only for clients that say that they prefer gzip to plain bytes. */
const acceptsGzip = 'gzip, identity;q=0.5';

const json = (path: string, signal?: AbortSignal) => ({ method: 'GET', path, isIdempotent: true, signal }) as const;

export class FileClient extends BasicFileClient<ResumableSession> {
  readonly #caller: HttpCaller;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #cache: FileCache<FileDetails>;
  readonly #compression: boolean;

  /** Throws `invalid_argument` for an address that is not valid. */
  constructor(
    {
      enableCache = false,
      cacheSize = limits.fileCacheCountDefault,
      compression = false,
      ...options
    }: FileClientOptions,
    clock: Clock = systemClock,
    random: Random = systemRandom,
  ) {
    const caller = new HttpCaller(
      {
        ...options,
        connectTimeoutMilliseconds: options.connectTimeoutMilliseconds ?? limits.clientConnectMilliseconds,
        timeoutMilliseconds: options.timeoutMilliseconds ?? limits.clientSilenceMilliseconds,
        retryCount: options.retryCount ?? limits.fileRetriesCount,
        retryIntervalMilliseconds: options.retryIntervalMilliseconds ?? limits.fileRetryMilliseconds,
        maxConnections: options.maxConnections ?? limits.fileConnectionsCount,
      },
      clock,
      random,
    );
    const cache = new FileCache<FileDetails>(enableCache ? cacheSize : 0);
    super({
      calls: caller,
      random,
      openSession: (state, sender) =>
        new ResumableSession({ calls: caller, clock, sender, prepare: compression ? compressed : undefined }, state),
      onChange: (fileId) => cache.delete(fileId),
    });
    this.#caller = caller;
    this.#clock = clock;
    this.#random = random;
    this.#cache = cache;
    this.#compression = compression;
  }

  /**
   * Stores content that can be read again, from any byte on. Continues an upload of it that was
   * broken off, if the checksums of what the server has match the beginning of this content.
   */
  async uploadResumable(
    name: string,
    size: number,
    read: ReadFrom,
    options: UploadFileOptions = {},
  ): Promise<UploadedFile> {
    if (typeof read !== 'function') throw wrongType('read', 'a function', read);
    return resumableUpload({
      ...{ name, size, ifExists: options.ifExists ?? 'version', copiesMin: options.copiesMin, read },
      list: () => this.listUploadSessions({ pageSize: limits.filesPageCountMax }),
      create: () => this.createUploadSession(name, size, options),
      send: async (session) => {
        options.onProgress?.(session.uploadedSize);
        // What is compressed first has to be in memory.
        if (this.#compression) return this.resume(session, read(session.uploadedSize), options);
        await session.uploadRest(read, options);
        return this.resume(session, [], options);
      },
    });
  }

  /** Stores an ordinary file of this machine, as `uploadResumable` does. Throws `invalid_argument` if it cannot be read. */
  async uploadFile(name: string, path: string, options?: UploadFileOptions): Promise<UploadedFile> {
    const { size } = await ordinaryFile(path);
    return this.uploadResumable(name, size, (start) => readFileFrom(path, start, size), options);
  }

  /**
   * Stores up to a thousand files with one request, and returns for each, in order, what became of it. If a stream fails, the
   * connection is lost or the signal is aborted, the whole call fails; files before the one under way may have been stored.
   */
  async uploadBatch(files: readonly NamedContent[], call: BatchCall = {}): Promise<BatchUploaded[]> {
    if (!Array.isArray(files)) throw wrongType('files', 'an array', files);
    checkBatch(files.length);
    if (files.length === 0) return [];
    const form = formOf(files, this.#random);
    const names = files.map(({ name }) => name);
    const results = await uploadForm(this.#caller, names, form, call);
    for (const { stored } of results) if (stored !== undefined) this.#cache.delete(stored.file_id);
    return results;
  }

  /**
   * Has servers make the missing and damaged copies of chunks again, and waits for the end of that; for admins. Throws `not_found` when
   * no server has one of the chunks.
   */
  async recoverChunks(chunks: readonly HashInput[], signal?: AbortSignal): Promise<RecoveredChunks> {
    const request = jsonBody({
      chunk_ids: arrayArgument(chunks, 'chunks', hashArgument).map((hash) => formatChunkId({ hash })),
    });
    const start = { method: 'POST', path: '/api/v1/recovery/start', isIdempotent: true, signal, ...request } as const;
    let task = await this.#caller.data<RecoveredChunks & { readonly task_id: string; readonly status: string }>(start);
    while (task.status !== 'completed') {
      await this.#caller.pending.run(signal, (linked) => sleep(this.#clock, limits.recoveryPollMilliseconds, linked));
      refuseWhenCanceled(signal);
      task = await this.#caller.data(json(`/api/v1/recovery/${encodeURIComponent(task.task_id)}`, signal));
    }
    return task;
  }

  /** Starts to count the moves that are due, and limits their rate until they are done. Needs the admin role. */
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
   * The bytes as they come. A whole file is checked against its manifest, and the stream fails with `corrupt` if it differs; a
   * range is not checked. The caller must read the stream to its end, or destroy it.
   */
  async downloadStream(fileId: string, options: DownloadFileOptions = {}): Promise<Readable> {
    const { version, start = 0, length, signal } = options;
    if (length === 0) return Readable.from([]);
    const { body, manifest } = await this.#open(fileId, options, undefined);
    if (start !== 0 || length !== undefined) return body;
    if (manifest === undefined) {
      // A proxy has dropped the entity tag, so the response does not say which version it is.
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

  /** Throws `conflict` if the content has another entity tag than `tag`. */
  async #open(
    fileId: string,
    { version, start = 0, length, signal }: DownloadFileOptions,
    tag: string | undefined,
  ): Promise<OpenedFile> {
    const part = { start, length };
    const isWhole = start === 0 && length === undefined;
    const headers = {
      // Only whole files are compressed, because ranges count the plain bytes.
      ...(this.#compression && isWhole && { 'accept-encoding': acceptsGzip }),
      ...(isWhole && wantsManifest),
      ...(tag !== undefined && { 'if-range': tag }),
      ...rangeHeader(part),
    };
    const path = `${filePath(fileId)}${query({ version })}`;
    const answer = await this.#caller.call({ ...json(path, signal), headers });
    // A weak tag means the same content, compressed on the way.
    const found = answer.headers.etag?.replace(/^W\//, '');
    const header = (name: string) => answer.headers[name] as string | undefined;
    try {
      refuseForeignContent(header);
      if (tag !== undefined && found !== tag)
        throw new CairnError('conflict', 'the file has changed while it was read');
    } catch (error) {
      answer.body.destroy();
      throw error;
    }
    return { body: partOfAnswer(answer, part), tag: found, manifest: manifestNamedBy(header) };
  }

  #checkDeps(signal: AbortSignal | undefined): CheckDeps {
    return { engine: hashEngine, signal, call: (call) => this.#caller.call({ ...call, servesDownload: true }) };
  }

  /** What `downloadStream` brings, in one piece of memory. */
  async download(fileId: string, options?: DownloadFileOptions): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    const body = await this.downloadStream(fileId, options);
    for await (const piece of piecesOf(body, options?.signal)) pieces.push(piece);
    return Buffer.concat(pieces);
  }

  /**
   * All bytes of a version that `info` or `list` has described, checked against its manifest: `corrupt` if they differ. If a
   * connection breaks, the download resumes where it broke. Leaving the loop closes the connection.
   */
  async *downloadAll(
    file: FileEntry & Pick<FileDetails, 'manifest'>,
    { signal }: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<Uint8Array> {
    if (typeof file?.file_size !== 'number') throw wrongType('file', 'what info() returns', file);
    const { file_id: fileId, version, file_size: size } = file;
    if (size === 0) return;
    const open = (start: number, tag: string | undefined) => this.#open(fileId, { version, start, signal }, tag);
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

  async #manifestOf({ file_id, version }: FileEntry, signal: AbortSignal | undefined): Promise<string | undefined> {
    const path = `${filePath(file_id)}/info${query({ version })}`;
    return (await this.#caller.data<FileDetails>({ ...json(path, signal), servesDownload: true })).manifest;
  }

  /**
   * Up to a thousand files with one request, in the order asked for, or the reason for each that cannot be had. Each `content` is
   * checked as by `downloadAll`. Throws `unavailable` if the response breaks off. Leaving the loop closes the connection.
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

  /** One item of a batch, by requests of its own. */
  async *#downloadAlone(fileId: string, signal: AbortSignal | undefined): AsyncGenerator<BatchDownloaded> {
    refuseWhenCanceled(signal);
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

  /** Throws `not_found` if there is no such file or version. */
  override async info(
    fileId: string,
    { version }: { readonly version?: number | undefined } = {},
  ): Promise<FileDetails> {
    const path = `${filePath(fileId)}/info${query({ version })}`;
    const known = version === undefined ? this.#cache.get(fileId) : undefined;
    const answer = await this.#caller.call({ ...json(path), headers: known && { 'if-none-match': known.etag } });
    if (answer.status === 304 && known !== undefined) {
      answer.body.resume();
      return known.info;
    }
    const data = await dataOf<FileDetails>(answer);
    const { etag } = answer.headers;
    if (etag !== undefined && version === undefined) this.#cache.put(fileId, etag, data);
    return data;
  }

  /** Ends all connections. Pending calls reject with `canceled`. */
  close(): void {
    this.#caller.close();
  }
}

/** Destroying the stream destroys `body` first, because a generator that waits for it cannot return before. */
function streamOf(pieces: AsyncGenerator<Uint8Array>, body: Readable): Readable {
  return new Readable({
    read() {
      pieces.next().then(
        ({ done, value }) => this.push(done ? null : value),
        (error: Error) => this.destroy(error),
      );
    },
    destroy(error, done) {
      body.destroy();
      pieces.return(undefined).then(() => done(error), done);
    },
  });
}

function checkBatch(count: number): void {
  if (count <= limits.batchFilesCountMax) return;
  throw new CairnError('too_large', `a batch has at most ${limits.batchFilesCountMax} files, not ${count}`);
}
