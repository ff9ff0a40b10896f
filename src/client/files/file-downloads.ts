// The downloads of the file client for Node: verified, resumed, compressed on a slow link, and as deltas.

import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { type LocalBase, type LocalFile, openLocalBase } from '../../base/node/local-base.js';
import { hashEngine } from '../../lib/blake3/hasher.js';
import { checkRangeOptions, hashArgument, wrongType } from '../arguments.js';
import type { ReuseOptions } from '../transport/delta-calls.js';
import { AdaptiveBody, streamOf, type WholeResponse } from './adaptive-body.js';
import type { DownloadFileOptions } from './basic-file-client.js';
import { type BatchDownloaded, downloadParts } from './batch.js';
import {
  type CheckDeps,
  manifestNamedBy,
  type NamedManifest,
  openFileCheck,
  refuseForeignContent,
  wantsManifest,
} from './checked-download.js';
import type { FileDeltas } from './file-deltas.js';
import type { FileDetails, FileEntry } from './file-shapes.js';
import { filePath, getCall, query } from './http-call.js';
import type { HttpCaller } from './http-caller.js';
import { piecesOf } from './read-body.js';
import { rangeHeader } from './requested-range.js';
import { rangeOfResponse } from './response-range.js';
import { type OpenedDownload, resumedDownload } from './resumed-download.js';

export interface DownloadAllOptions extends ReuseOptions {
  /** A local file that resembles this one, such as an earlier version. Only the chunks that it lacks are fetched. */
  readonly like?: LocalFile | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A version as `info` or `list` has returned it. */
export type KnownFile = FileEntry & Pick<FileDetails, 'manifest'>;

export interface FileDownloadsDeps {
  readonly caller: HttpCaller;
  readonly usesGzip: boolean;
  /** Undefined if delta transfers are off. */
  readonly deltas: FileDeltas | undefined;
  readonly files: {
    info(file: string, options?: { readonly version?: number | undefined }): Promise<FileDetails>;
    downloadAll(file: KnownFile, options: DownloadAllOptions): AsyncGenerator<Uint8Array>;
  };
  idOf(file: string, signal: AbortSignal | undefined): Promise<string> | string;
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

/** `FileClient` documents the public methods. */
export class FileDownloads {
  constructor(private readonly deps: FileDownloadsDeps) {}

  async stream(file: string, options: DownloadFileOptions): Promise<Readable> {
    checkRangeOptions(options);
    const { version, start = 0, length, signal } = options;
    if (length === 0) return Readable.from([]);
    const fileId = await this.deps.idOf(file, signal);
    if (start !== 0 || length !== undefined) return (await this.#request(fileId, options, undefined)).body;
    const { body, manifest } = await this.#open(fileId, options, undefined);
    if (manifest === undefined) {
      // A proxy dropped the ETag, so the response does not identify its version.
      body.destroy();
      return Readable.from(this.deps.files.downloadAll(await this.deps.files.info(fileId, { version }), { signal }), {
        objectMode: false,
      });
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
    const { link } = this.deps.caller;
    // Without an ETag, a second request could get another version.
    if (link.mode !== 'auto' || options.start || first.tag === undefined) return first;
    const open = (start: number) => this.#request(fileId, { ...options, start }, first.tag);
    const canReopen = () =>
      this.#manifestOf({ file_id: fileId, version: options.version }, options.signal).then(
        (manifest) => first.tag!.includes(manifest ?? ''),
        () => false,
      );
    return {
      ...first,
      body: new AdaptiveBody(first, { link, size: size ?? first.size, open, canReopen, clock: systemClock }),
    };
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
    const askedForZstd = isWhole && this.deps.caller.link.compressesResponses;
    const headers = {
      ...(askedForZstd ? prefers('zstd') : isWhole && this.deps.usesGzip && prefers('gzip')),
      ...(isWhole && wantsManifest),
      ...(tag !== undefined && { 'if-range': tag }),
      ...rangeHeader(part),
    };
    const path = `${filePath(fileId)}${query({ version })}`;
    const response = await this.deps.caller.call({ ...getCall(path, signal), headers });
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
    return { engine: hashEngine, signal, call: (call) => this.deps.caller.call({ ...call, servesDownload: true }) };
  }

  async *all(given: string | KnownFile, { like, ...options }: DownloadAllOptions): AsyncGenerator<Uint8Array> {
    const file = typeof given === 'string' ? await this.deps.files.info(given) : given;
    if (typeof file?.file_size !== 'number') throw wrongType('file', 'a name, an id or the result of info()', file);
    const { file_id: fileId, version, file_size: size } = file;
    if (size === 0) return;
    const base = like === undefined || this.deps.deltas === undefined ? undefined : await openLocalBase(like, size);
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
    file: KnownFile,
    base: LocalBase,
    { onReused, signal: callerSignal }: DownloadAllOptions,
  ): AsyncGenerator<Uint8Array> {
    const { file_id: fileId, version, file_size: size } = file;
    const { signal, release } = this.deps.caller.pending.link(callerSignal);
    try {
      const manifest = file.manifest ?? (await this.#manifestOf(file, signal));
      if (manifest === undefined) return yield* this.deps.files.downloadAll(file, { signal });
      const hash = hashArgument(manifest, 'file.manifest');
      const check = await openFileCheck({ root: hash }, this.#checkDeps(signal));
      const rest = (from: number) =>
        resumedDownload({
          size: size - from,
          signal,
          open: (start, tag) => this.#open(fileId, { version, start: from + start, signal }, tag),
        });
      const client = await this.deps.deltas!.client();
      const pieces = client.download({ content: { kind: 'manifest', hash }, size, base, rest, onReused, signal });
      yield* (await this.deps.deltas!.readHold(hash)).during(check(pieces), size);
    } finally {
      release();
      await base.close();
    }
  }

  async #manifestOf(
    { file_id, version }: Pick<FileEntry, 'file_id'> & Pick<DownloadFileOptions, 'version'>,
    signal: AbortSignal | undefined,
  ): Promise<string | undefined> {
    const path = `${filePath(file_id)}/info${query({ version })}`;
    return (await this.deps.caller.data<FileDetails>({ ...getCall(path, signal), servesDownload: true })).manifest;
  }

  async *batch(fileIds: readonly string[], signal: AbortSignal | undefined): AsyncGenerator<BatchDownloaded> {
    const uncheckable = yield* downloadParts(this.deps.caller, fileIds, this.#checkDeps(signal));
    for (const fileId of uncheckable) yield* this.#downloadAlone(fileId, signal);
  }

  /** Downloads one item of a batch with separate requests. */
  async *#downloadAlone(fileId: string, signal: AbortSignal | undefined): AsyncGenerator<BatchDownloaded> {
    throwIfCanceled(signal);
    const info = await this.deps.files.info(fileId).catch((error: unknown) => {
      if (error instanceof CairnError && ['not_found', 'invalid_argument'].includes(error.code)) return error;
      throw error;
    });
    if (info instanceof CairnError) return yield { fileId, error: info };
    const content = this.deps.files.downloadAll(info, { signal });
    try {
      yield { fileId, fileName: posix.basename(info.file_name), fileSize: info.file_size, content };
    } finally {
      await content.return(undefined);
    }
  }
}
