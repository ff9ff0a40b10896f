// The downloads of the file client for Node: verified, resumed, compressed on a slow link, and as deltas.

import type { Readable } from 'node:stream';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { systemClock } from '../../base/clock.js';
import { type BlobHash, hashHex } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { isLargeBase, type LocalFile, openLocalBase } from '../../base/node/local-base.js';
import { ordinaryFile } from '../../base/node/ordinary-file.js';
import { hashEngine } from '../../lib/blake3/hasher.js';
import { hashArgument, wrongType } from '../arguments.js';
import { orFallBack } from '../delta/fall-back.js';
import { fileChunks } from '../local/file-chunks.js';
import { fileStats, sameStats } from '../local/file-stats.js';
import { pathArgument } from '../local/path-argument.js';
import type { ReuseOptions } from '../transport/delta-calls.js';
import type { Resumption } from '../transport/resumption.js';
import { AdaptiveBody, streamOf, type WholeResponse } from './adaptive-body.js';
import type { DownloadFileOptions } from './basic-file-client.js';
import { type BatchDownloaded, downloadParts } from './batch.js';
import { type CheckDeps, openFileCheck, wantsManifest } from './checked-download.js';
import { DirectRoute, identified } from './direct-route.js';
import { consume, type Download, type DownloadConsumer, emptyDownload, pathOf } from './download.js';
import type { FileDeltas } from './file-deltas.js';
import { type FileIdentity, fileIdentity } from './file-identity.js';
import type { FileDetails, FileEntry } from './file-shapes.js';
import { filePath, getCall, isFileId, query } from './http-call.js';
import type { HttpCaller } from './http-caller.js';
import { checkFileRange, isWhole, rangeHeader } from './requested-range.js';
import { rangeOfResponse } from './response-range.js';
import { continueDownload, type OpenedDownload, resumedDownload } from './resumed-download.js';

export interface DownloadAllOptions extends ReuseOptions, Pick<DownloadFileOptions, 'version'> {
  /** A local file that resembles this one, such as an earlier version. Only the chunks that it lacks are fetched. */
  readonly like?: LocalFile | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DownloadOptions extends DownloadFileOptions, DownloadAllOptions {}

/** A version as `info` or `list` has returned it. */
export type KnownFile = FileEntry & Partial<Pick<FileDetails, 'manifest'>>;

export interface FileDownloadsDeps {
  readonly caller: HttpCaller;
  /** Undefined if delta transfers are off. */
  readonly deltas: FileDeltas | undefined;
  readonly files: {
    info(file: string, options?: { readonly version?: number | undefined }): Promise<FileDetails>;
  };
  idOf(file: string, signal: AbortSignal | undefined): Promise<string> | string;
}

interface FileResponse extends OpenedDownload, WholeResponse, FileIdentity {
  /** The length of the content in the body, if the response declares it. */
  readonly size: number | undefined;
}

/** The server compresses only if the client prefers the coding to identity. */
const prefersZstd = { 'accept-encoding': 'zstd, identity;q=0.5' };

/** `FileClient` documents the public methods. */
export class FileDownloads {
  readonly #route = new DirectRoute();

  constructor(private readonly deps: FileDownloadsDeps) {}

  async download(
    file: string | KnownFile,
    given: DownloadOptions & { readonly to?: URL | DownloadConsumer<unknown> },
  ): Promise<unknown> {
    checkFileRange(given);
    const { to, like, ...options } = given;
    if (to !== undefined && typeof to !== 'function' && !(to instanceof URL))
      throw wrongType('to', 'a function or a file: URL', to);
    const target = to instanceof URL ? pathArgument(to, 'to') : to;
    const base = like ?? (typeof target === 'string' ? target : undefined);
    const consumer =
      typeof target === 'string' ? await (await import('../local/file-writer.js')).fileWriter(target) : target;
    const usedBase = base !== undefined && (await isLargeBase(base)) ? base : undefined;
    let isDelta = false;
    const onReused = (bytes: number) => {
      isDelta = true;
      options.onReused?.(bytes);
    };
    const download = await this.#begin(file, { ...options, like: usedBase, onReused });
    if (consumer === undefined) return Buffer.concat(await consume(download, (pieces) => Array.fromAsync(pieces)));
    return consume(download, (pieces, content) =>
      consumer(
        pieces,
        content,
        this.#resumption(download, options, () => isDelta),
      ),
    );
  }

  #resumption(
    { content, path, destroy }: Download,
    { signal, onReused }: DownloadAllOptions,
    isDelta: () => boolean,
  ): Resumption | undefined {
    const { size, manifest } = content;
    if (size === undefined || manifest === undefined || path === undefined) return undefined;
    const [root, deps] = [hashArgument(manifest, 'file.manifest'), this.#checkDeps(signal)];
    return {
      hex: hashHex(root),
      size,
      signal,
      onReused,
      isDelta,
      rest: (from) => this.#rest(path, size, from, signal),
      async *verify(pieces) {
        destroy();
        yield* (await openFileCheck({ root }, deps)).check(pieces);
      },
    };
  }

  /** Yields a file from this offset, unverified. */
  #rest(path: string, size: number, from: number, signal: AbortSignal | undefined): AsyncGenerator<Uint8Array> {
    return resumedDownload({
      size: size - from,
      signal,
      open: async (start, tag) => {
        const response = await this.#request(path, { start: from + start, signal }, tag);
        return from + start === 0 ? this.#adaptive(response, size, signal) : response;
      },
    });
  }

  async stream(file: string, options: DownloadFileOptions): Promise<Readable> {
    checkFileRange(options);
    const download = await this.#begin(file, options);
    return streamOf(download.pieces, download);
  }

  async *all(
    file: string | KnownFile,
    { version, like, onReused, signal }: DownloadAllOptions,
  ): AsyncGenerator<Uint8Array> {
    const { pieces, destroy } = await this.#begin(file, { version, like, onReused, signal });
    try {
      yield* pieces;
    } finally {
      destroy();
    }
  }

  async #begin(file: string | KnownFile, options: DownloadOptions): Promise<Download> {
    const { version, length, like, signal } = options;
    if (typeof file !== 'string') {
      if (typeof file?.file_size !== 'number') throw wrongType('file', 'a name, an id or the result of info()', file);
      const isSame = (version ?? file.version) === file.version;
      return isSame ? this.#beginKnown(file, options) : this.#begin(file.file_id, options);
    }
    const byInfo = async (id: string) => this.#beginKnown(await this.deps.files.info(id, { version }), options);
    if (like !== undefined || length === 0) return byInfo(file);
    const byId = async () => {
      const id = await this.deps.idOf(file, signal);
      const first = await this.#request(filePath(id) + query({ version }), options);
      if (first.manifest !== undefined || !isWhole(options)) return this.#read(first, options);
      // A proxy dropped the ETag, so the response does not identify its content.
      first.body.destroy();
      return byInfo(id);
    };
    const byName = async (path: string) => {
      const first = await identified(this.#request(path + query({ version }), options, undefined, false));
      return first && this.#read(first, options);
    };
    return isFileId(file) ? byId() : this.#route.use(file, byName, byId);
  }

  async #beginKnown(file: KnownFile, options: DownloadOptions): Promise<Download> {
    if (options.length === 0) return emptyDownload();
    const content = { size: file.file_size, manifest: file.manifest };
    if (isWhole(options) && file.file_size === 0) return emptyDownload(content);
    if (isWhole(options) && options.like !== undefined && this.deps.deltas !== undefined)
      return { content, path: pathOf(file), pieces: this.#downloadDelta(file, options.like, options), destroy() {} };
    return this.#read(await this.#request(pathOf(file), options), options, file);
  }

  #read(first: FileResponse, options: DownloadFileOptions, file?: KnownFile): Promise<Download> {
    const { signal } = options;
    const openWhole = async () => {
      const root = file?.manifest ?? first.manifest?.root ?? (file && (await this.#manifestOf(first.path, signal)));
      const manifest =
        root === undefined ? undefined : { root: hashArgument(root, 'file.manifest'), inline: first.manifest?.inline };
      const { content, check } = await openFileCheck(manifest, this.#checkDeps(signal));
      const size = file?.file_size ?? first.size ?? content.size;
      return { content, check, size, response: this.#adaptive(first, size, signal) };
    };
    return continueDownload(first, options, { request: this.#request.bind(this), openWhole });
  }

  /** Makes the response for a whole file follow the link's decision to compress. */
  #adaptive(first: FileResponse, size: number, signal: AbortSignal | undefined): OpenedDownload {
    const { link } = this.deps.caller;
    const { path, tag } = first;
    // Without an ETag, a second request could get another version.
    if (link.mode !== 'auto' || tag === undefined) return first;
    const open = (start: number) => this.#request(path, { start, signal }, tag);
    const canReopen = () =>
      this.#manifestOf(path, signal).then(
        (manifest) => tag.includes(manifest),
        () => false,
      );
    return { tag, body: new AdaptiveBody(first, { link, size, open, canReopen, clock: systemClock }) };
  }

  /** Throws `conflict` if the content's ETag differs from `tag`. */
  async #request(
    path: string,
    { start = 0, length, signal }: DownloadFileOptions,
    tag?: string,
    retries = true,
  ): Promise<FileResponse> {
    const part = { start, length };
    // Only whole files are compressed, because ranges refer to uncompressed offsets.
    const askedForZstd = isWhole(part) && this.deps.caller.link.compressesResponses;
    const headers = {
      ...(askedForZstd && prefersZstd),
      ...(isWhole(part) && wantsManifest),
      ...(tag !== undefined && { 'if-range': tag }),
      ...rangeHeader(part),
    };
    const response = await this.deps.caller.call({ method: 'GET', path, headers, isIdempotent: retries, signal });
    const header = (name: string) => response.headers[name] as string | undefined;
    const [encoding, bodyBytes] = [header('content-encoding'), header('content-length')];
    try {
      const identity = fileIdentity(header, path, tag);
      return {
        body: rangeOfResponse(response, part),
        size: encoding === undefined && bodyBytes !== undefined ? Number(bodyBytes) : undefined,
        askedForZstd,
        isZstd: encoding === 'zstd',
        ...identity,
      };
    } catch (error) {
      response.body.destroy();
      throw error;
    }
  }

  #checkDeps(signal: AbortSignal | undefined): CheckDeps {
    return { engine: hashEngine, signal, call: (call) => this.deps.caller.call({ ...call, servesDownload: true }) };
  }

  async *#downloadDelta(
    file: KnownFile,
    like: LocalFile,
    { onReused, signal: callerSignal }: DownloadAllOptions,
  ): AsyncGenerator<Uint8Array> {
    const size = file.file_size;
    const base = await openLocalBase(like, size);
    if (base === undefined) return yield* this.all(file, { signal: callerSignal });
    const { signal, release } = this.deps.caller.pending.link(callerSignal);
    try {
      const hash = await this.#rootOf(file, signal);
      const { check } = await openFileCheck({ root: hash }, this.#checkDeps(signal));
      const rest = (from: number) => this.#rest(pathOf(file), size, from, signal);
      const client = await this.deps.deltas!.client();
      const pieces = client.download({ content: { kind: 'manifest', hash }, size, base, rest, onReused, signal });
      yield* (await this.deps.deltas!.readHold(hash)).during(check(pieces), size);
    } finally {
      release();
      await base.close();
    }
  }

  async equalsLocal(file: KnownFile, path: string, signal: AbortSignal | undefined): Promise<boolean | undefined> {
    const { deltas } = this.deps;
    if (deltas === undefined) return undefined;
    const root = await this.#rootOf(file, signal);
    const isIntact = await orFallBack(
      (await deltas.client()).hasAllChunks({ kind: 'manifest', hash: root }, signal),
      signal,
    );
    if (!isIntact) return isIntact;
    const { check } = await openFileCheck({ root }, this.#checkDeps(signal));
    const before = fileStats(await ordinaryFile(path));
    try {
      for await (const _piece of check(fileChunks(path))) throwIfCanceled(signal);
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      return false;
    }
    return sameStats(before, fileStats(await ordinaryFile(path)));
  }

  /** The entry of a listing has no manifest. */
  async #rootOf(file: KnownFile, signal: AbortSignal | undefined): Promise<BlobHash> {
    return hashArgument(file.manifest ?? (await this.#manifestOf(pathOf(file), signal)), 'file.manifest');
  }

  async #manifestOf(contentPath: string, signal: AbortSignal | undefined): Promise<string> {
    const path = contentPath.replace(/\?|$/, '/info$&');
    return (await this.deps.caller.data<FileDetails>({ ...getCall(path, signal), servesDownload: true })).manifest;
  }

  batch(fileIds: readonly string[], signal: AbortSignal | undefined): AsyncGenerator<BatchDownloaded> {
    return downloadParts(this.deps.caller, fileIds, this.#checkDeps(signal));
  }
}
