// The base of the Node and browser file clients: the calls that create files. Every step of an upload can be retried, so it
// survives lost connections and server restarts. A parameter `file` is an id or a name.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { formatHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { type Random, uniqueName } from '../../base/random.js';
import {
  checkOptionNames,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongArgument,
} from '../arguments.js';
import { type ContentInput, piecesArgument } from '../content-argument.js';
import type { BaseInput, ReuseOptions } from '../transport/delta-calls.js';
import { DirectRoute } from './direct-route.js';
import { type DirectUploadDeps, directUpload, type NewVersionOptions } from './direct-upload.js';
import { type CancelOptions, discardOnCancel } from './discard-on-cancel.js';
import { type Cancelable, FileCatalog, type FileCatalogDeps } from './file-catalog.js';
import type { FileDetails, PageQuery, SessionState, UploadedFile } from './file-shapes.js';
import { copiesHeader, getCall, postCall, query } from './http-call.js';
import { entityTagOf, matchHeader } from './if-match.js';
import { PartBuffer } from './part-buffer.js';
import type { CompleteOptions, SessionCopy, UploadSession } from './upload-session.js';

export interface UploadFileOptions extends ReuseOptions, NewVersionOptions, CancelOptions {
  /** In Node: stored content that resembles this one, as a base for a delta in addition to the latest version. */
  readonly like?: BaseInput | undefined;
  /** Called with the total number of durable bytes: about every second during a session, and at the end. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

const uploadOptionNames = {
  contentType: true,
  ifExists: true,
  ifMatch: true,
  copiesMin: true,
  like: true,
  keepOnCancel: true,
  onProgress: true,
  onReused: true,
  signal: true,
} as const;

export interface SessionOptions extends UploadFileOptions {
  readonly chunkSize?: number;
  /** The user metadata (`x-amz-meta-…`), content headers and MD5 (`cairn-md5`, not verified) that S3 returns with the version. */
  readonly s3Headers?: Readonly<Record<string, string>> | undefined;
  /** The `asCopy` of a session for the same file. Unless that has changed since, the new one begins with its bytes. */
  readonly copyOf?: SessionCopy | undefined;
}

export interface CopyFileOptions extends NewVersionOptions {
  /** The version of the source; by default the latest. The other options concern the copy. */
  readonly version?: number | undefined;
}

export interface DownloadFileOptions {
  readonly version?: number | undefined;
  /** The offset of the first byte. Without `length`, the download continues to the end of the file. */
  readonly start?: number | undefined;
  readonly length?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface BasicFileClientDeps<Session> extends FileCatalogDeps, Pick<DirectUploadDeps, 'checksumOf'> {
  readonly random: Random;
  /** `sender` identifies the session object in its requests. */
  openSession(state: SessionState, sender: string): Session;
}

type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

export abstract class BasicFileClient<Session extends UploadSession = UploadSession> extends FileCatalog {
  readonly #deps: BasicFileClientDeps<Session>;
  readonly #uploadRoute = new DirectRoute();

  constructor(deps: BasicFileClientDeps<Session>) {
    super(deps);
    this.#deps = deps;
  }

  abstract download(file: string, options?: DownloadFileOptions): Promise<Uint8Array>;

  /** Stores up to `smallFileBytesMax` in one request, or else with `fallBack`. */
  protected uploadSmall(
    name: string,
    bytes: Uint8Array,
    options: UploadFileOptions,
    fallBack: () => Promise<UploadedFile>,
  ): Promise<UploadedFile> {
    const { calls, random, checksumOf, onChange } = this.#deps;
    const isStored = () => this.#isLatest(name, bytes, options.signal);
    const direct = async (path: string) => {
      const deps = { calls, key: uniqueName(random), checksumOf, isStored };
      const stored = await directUpload(deps, path, bytes, options);
      if (stored === undefined) return undefined;
      onChange?.(stored.file_id);
      if (bytes.length > 0) options.onProgress?.(bytes.length);
      return stored;
    };
    return this.#uploadRoute.use(stringArgument(name, 'name'), direct, fallBack);
  }

  async #isLatest(name: string, bytes: Uint8Array, signal: AbortSignal | undefined): Promise<boolean> {
    const found = await unlessCanceled(this.find(name), signal);
    if (found?.file_size !== bytes.length) return false;
    const latest = await this.download(found.file_id, { version: found.version, signal });
    return latest.every((byte, at) => byte === bytes[at]);
  }

  /** Sends a stream through a session while it reads it. `size` is its length in bytes. */
  async uploadStream(
    name: string,
    size: number,
    content: ContentInput,
    { isRestored, s3Headers, ...options }: UploadFileOptions & CompleteOptions & Pick<SessionOptions, 's3Headers'> = {},
  ): Promise<UploadedFile> {
    const pieces = piecesArgument(content, 'content');
    this.checkUpload(options);
    return discardOnCancel({ keepOnCancel: true, ...options }, async (own) => {
      const session = await own((signal) =>
        this.createUploadSession(name, size, { ...options, s3Headers, ifMatch: undefined, signal }),
      );
      return this.#resume(session, pieces, { ...options, isRestored });
    });
  }

  /** Throws `invalid_argument` for options that an upload cannot obey. */
  protected checkUpload(options: UploadFileOptions): void {
    checkOptionNames(options, uploadOptionNames);
    if (options.ifMatch !== undefined) entityTagOf(options.ifMatch);
  }

  /** Resumes and completes an upload session. `content` must start at `session.uploadedSize`. */
  async resume(session: Session, content: ContentInput, options: UploadFileOptions = {}): Promise<UploadedFile> {
    this.checkUpload(options);
    if (options.ifExists === 'fail' && session.ifExists === 'version')
      throw wrongArgument('ifExists', 'must be set when the session is created');
    return this.#resume(session, piecesArgument(content, 'content'), options);
  }

  #resume(
    session: Session,
    content: Pieces,
    { onProgress, ifMatch, isRestored, signal }: UploadFileOptions & CompleteOptions,
  ): Promise<UploadedFile> {
    // The content stream may stall, and it does not observe the signal.
    return this.#deps.calls.pending.run(signal, (linked) =>
      unlessCanceled(this.#send(session, content, { onProgress, ifMatch, isRestored, signal: linked }), linked),
    );
  }

  async #send(
    session: Session,
    content: Pieces,
    { onProgress, ifMatch, isRestored, signal }: UploadFileOptions & CompleteOptions,
  ): Promise<UploadedFile> {
    const parts = new PartBuffer(clientLimits.filePartBytes);
    const send = (part: Uint8Array) => session.uploadChunk(part, signal, onProgress);
    for await (const piece of content) for (const part of parts.add(piece)) await send(part);
    const last = parts.rest();
    if (last.length > 0) await send(last);
    const stored = await session.complete(signal, { ifMatch, isRestored }).catch(async (error: unknown) => {
      // The session would count against a quota until it expires.
      if (ifMatch !== undefined && ['failed_precondition', 'unimplemented'].includes(errorCode(error)))
        await session.abort().catch(() => {});
      throw error;
    });
    this.#deps.onChange?.(stored.file_id);
    return stored;
  }

  /** The server does not store `ifMatch` with a session, so pass that to `resume` or `complete`. */
  async createUploadSession(
    name: string,
    size: number,
    { s3Headers, chunkSize, copyOf, ...options }: SessionOptions = {},
  ): Promise<Session> {
    this.checkUpload(options);
    const { contentType, ifExists, ifMatch, copiesMin, signal } = options;
    if (ifMatch !== undefined) throw wrongArgument('ifMatch', 'must be passed to resume or complete');
    const sender = uniqueName(this.#deps.random);
    const request = {
      file_name: stringArgument(name, 'name'),
      file_size: size,
      chunk_size: chunkSize,
      content_type: contentType || undefined,
      s3_headers: s3Headers,
      if_exists: ifExists,
      sender,
      copy_of: copyOf,
    };
    // A retry may leave an unused session behind, which expires.
    const call = { ...postCall('/api/v1/uploads', request, copiesHeader(copiesMin)), isIdempotent: true, signal };
    return this.#deps.openSession(await this.#deps.calls.data<SessionState>(call), sender);
  }

  /**
   * Creates a file or a new version from chunks that are already stored, given their manifest digest. Adds no version
   * if the latest one has the same content and type. Throws `failed_precondition` if any of the content is missing.
   */
  async addStored(
    name: string,
    root: HashInput,
    {
      contentType,
      s3Headers,
      ifExists,
      ifMatch,
      copiesMin,
      signal,
      ...others
    }: NewVersionOptions & Pick<SessionOptions, 's3Headers'> = {},
  ): Promise<FileDetails> {
    refuseOtherOptions(others);
    const manifest = formatHash(hashArgument(root, 'manifest'));
    const request = {
      file_name: stringArgument(name, 'name'),
      manifest,
      content_type: contentType || undefined,
      s3_headers: s3Headers,
      if_exists: ifExists,
    };
    const headers = {
      'idempotency-key': uniqueName(this.#deps.random),
      ...(await matchHeader(this.#deps.calls, ifMatch, signal)),
      ...copiesHeader(copiesMin),
    };
    const call = postCall('/api/v1/files/stored', request, headers);
    const stored = await this.#deps.calls.data<FileDetails>({ ...call, isIdempotent: true, signal });
    this.#deps.onChange?.(stored.file_id);
    return stored;
  }

  /**
   * Gives `newName` the content, type and S3 headers of one version of a file, without transferring or storing it again. Adds no
   * version if `newName` has them already.
   */
  async copy(file: string, newName: string, { version, ...options }: CopyFileOptions = {}): Promise<FileDetails> {
    stringArgument(newName, 'newName');
    const {
      manifest,
      content_type: type,
      s3_headers: s3Headers,
    } = await unlessCanceled(this.info(file, { version }), options.signal);
    return this.addStored(newName, manifest, {
      s3Headers,
      ...options,
      contentType: options.contentType ?? type ?? undefined,
    });
  }

  /** Throws `no_space` if a file of this size would exceed a quota now. Reserves nothing. */
  async checkQuota(name: string, size: number, { signal }: Cancelable = {}): Promise<void> {
    const call = postCall('/api/v1/uploads/check', { file_name: stringArgument(name, 'name'), file_size: size });
    await this.#deps.calls.data({ ...call, isIdempotent: true, signal });
  }

  /** Returns one page of incomplete uploads, or of those of the file `name`. */
  async listUploadSessions({
    page,
    pageSize,
    name,
  }: PageQuery & { readonly name?: string | undefined } = {}): Promise<Session[]> {
    const path = `/api/v1/uploads${query({ page, page_size: pageSize, file_name: name })}`;
    const { uploads } = await this.#deps.calls.data<{ uploads: SessionState[] }>(getCall(path));
    return uploads.map((state) => this.#deps.openSession(state, uniqueName(this.#deps.random)));
  }

  /** Discards an incomplete upload. Throws `not_found` if there is none with this ID. */
  async abortUploadSession(uploadId: string): Promise<void> {
    const path = `/api/v1/uploads/${encodeURIComponent(stringArgument(uploadId, 'uploadId'))}`;
    await this.#deps.calls.data({ method: 'DELETE', path, isIdempotent: true });
  }
}
