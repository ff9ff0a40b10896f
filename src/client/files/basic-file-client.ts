// Files by name and version: what the clients for Node and for browsers have in common. Uploads use sessions, of which
// every step may be repeated. So uploads survive lost connections and restarts, and a name may have any characters.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { formatHash } from '../../base/digest.js';
import type { KeepRule } from '../../base/keep-rule.js';
import { limits } from '../../base/limits.js';
import { type Random, uniqueName } from '../../base/random.js';
import { type HashInput, hashArgument, stringArgument, wrongType } from '../arguments.js';
import {
  type BytesInput,
  bytesArgument,
  type ContentInput,
  isBytesInput,
  piecesArgument,
} from '../content-argument.js';
import type {
  FileDetails,
  FileEntry,
  FolderEntries,
  NumberedPage,
  PageQuery,
  SessionState,
  UploadedFile,
} from './file-shapes.js';
import { type FileCalls, filePath, jsonBody, query } from './http-call.js';
import { PartGatherer } from './part-buffer.js';
import type { UploadSession } from './upload-session.js';

export interface UploadFileOptions {
  readonly contentType?: string | undefined;
  /** `fail`: throw `already_exists` if the name is taken, instead of adding a version. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  /** On how many servers of a cluster all of it must be. `failed_precondition` for more than keep a file. */
  readonly copiesMin?: number | undefined;
  /** Called with the number of bytes that are durable, whenever it has grown. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DownloadFileOptions {
  readonly version?: number | undefined;
  /** First byte, and number of bytes; without `length`, to the end. */
  readonly start?: number | undefined;
  readonly length?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface BasicFileClientDeps<Session> {
  readonly calls: FileCalls;
  readonly random: Random;
  /** `sender` is the name that the session's requests give themselves. */
  openSession(state: SessionState, sender: string): Session;
  /** Called for each file that has changed. */
  readonly onChange?: ((fileId: string) => void) | undefined;
}

type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

const get = (path: string) => ({ method: 'GET', path, isIdempotent: true }) as const;

export class BasicFileClient<Session extends UploadSession = UploadSession> {
  readonly #deps: BasicFileClientDeps<Session>;

  constructor(deps: BasicFileClientDeps<Session>) {
    this.#deps = deps;
  }

  /** Stores bytes, text as UTF-8, or a file of a web page, under a name. */
  async upload(name: string, content: BytesInput | Blob, options?: UploadFileOptions): Promise<UploadedFile> {
    if (content instanceof Blob) {
      const contentType = content.type === '' ? undefined : content.type;
      return this.uploadStream(name, content.size, content, { contentType, ...options });
    }
    if (!isBytesInput(content))
      throw wrongType('content', 'bytes, a string or a Blob (streams go to uploadStream)', content);
    const bytes = bytesArgument(content, 'content');
    return this.uploadStream(name, bytes.length, bytes, options);
  }

  /** Stores a stream under a name. `size` is its length in bytes. */
  async uploadStream(
    name: string,
    size: number,
    content: ContentInput,
    options: UploadFileOptions = {},
  ): Promise<UploadedFile> {
    const pieces = piecesArgument(content, 'content');
    return this.#resume(await this.createUploadSession(name, size, options), pieces, options);
  }

  /** Continues a session and completes it. `content` begins with the first byte that the server does not have. */
  async resume(session: Session, content: ContentInput, options: UploadFileOptions = {}): Promise<UploadedFile> {
    return this.#resume(session, piecesArgument(content, 'content'), options);
  }

  #resume(session: Session, content: Pieces, { onProgress, signal }: UploadFileOptions): Promise<UploadedFile> {
    // The content may stall, and does not see the signal.
    return this.#deps.calls.pending.run(signal, (linked) =>
      unlessCanceled(this.#send(session, content, { onProgress, signal: linked }), linked),
    );
  }

  async #send(session: Session, content: Pieces, { onProgress, signal }: UploadFileOptions): Promise<UploadedFile> {
    const parts = new PartGatherer(limits.filePartBytes);
    const send = async (part: Uint8Array) => {
      await session.uploadChunk(part, signal);
      onProgress?.(session.uploadedSize);
    };
    for await (const piece of content) for (const part of parts.add(piece)) await send(part);
    const last = parts.rest();
    if (last.length > 0) await send(last);
    const stored = await session.complete(signal);
    this.#deps.onChange?.(stored.file_id);
    return stored;
  }

  async createUploadSession(
    name: string,
    size: number,
    { contentType, ifExists, copiesMin, chunkSize, signal }: UploadFileOptions & { readonly chunkSize?: number } = {},
  ): Promise<Session> {
    const sender = uniqueName(this.#deps.random);
    const request = {
      ...{ file_name: stringArgument(name, 'name'), file_size: size, chunk_size: chunkSize, content_type: contentType },
      ...{ if_exists: ifExists, sender },
    };
    // If the call is repeated, a session may be left over, which nobody uses and which expires.
    const { body, headers } = jsonBody(request);
    const wanted = copiesMin === undefined ? headers : { ...headers, 'cairn-copies': copiesMin };
    const sent = { body, headers: wanted, signal };
    const call = { method: 'POST', path: '/api/v1/uploads', isIdempotent: true, ...sent } as const;
    return this.#deps.openSession(await this.#deps.calls.data<SessionState>(call), sender);
  }

  /**
   * Makes a file, or its next version, of chunks that are stored already, by the digest of their manifest. If the latest
   * version has this content, it stays the latest. Throws `failed_precondition` if some of it is missing.
   */
  async addStored(
    name: string,
    root: HashInput,
    { contentType, ifExists, signal }: Pick<UploadFileOptions, 'contentType' | 'ifExists' | 'signal'> = {},
  ): Promise<FileDetails> {
    const manifest = formatHash(hashArgument(root, 'manifest'));
    const request = {
      file_name: stringArgument(name, 'name'),
      manifest,
      content_type: contentType,
      if_exists: ifExists,
    };
    const call = { method: 'POST', path: '/api/v1/files/stored', isIdempotent: true, signal } as const;
    const stored = await this.#deps.calls.data<FileDetails>({ ...call, ...jsonBody(request) });
    this.#deps.onChange?.(stored.file_id);
    return stored;
  }

  /** One page of the uploads that are not complete. */
  async listUploadSessions({ page, pageSize }: PageQuery = {}): Promise<Session[]> {
    const path = `/api/v1/uploads${query({ page, page_size: pageSize })}`;
    const { uploads } = await this.#deps.calls.data<{ uploads: SessionState[] }>(get(path));
    return uploads.map((state) => this.#deps.openSession(state, uniqueName(this.#deps.random)));
  }

  /** Throws `not_found` if there is no such file or version. */
  async info(fileId: string, { version }: { readonly version?: number | undefined } = {}): Promise<FileDetails> {
    return this.#deps.calls.data(get(`${filePath(fileId)}/info${query({ version })}`));
  }

  /** Sorted by the bytes of their names. */
  list({
    prefix,
    page,
    pageSize,
  }: PageQuery & { readonly prefix?: string | undefined } = {}): Promise<
    NumberedPage & { readonly files: readonly FileEntry[] }
  > {
    return this.#deps.calls.data(get(`/api/v1/files${query({ prefix, page, page_size: pageSize })}`));
  }

  /** The files and folders right below a prefix, such as `photos/`, that come behind a name. A slash in names ends a folder. */
  folder({
    prefix,
    after,
    pageSize,
  }: {
    readonly prefix?: string | undefined;
    readonly after?: string | undefined;
    readonly pageSize?: number | undefined;
  } = {}): Promise<FolderEntries> {
    return this.#deps.calls.data(get(`/api/v1/folders${query({ prefix, after, page_size: pageSize })}`));
  }

  /** The file that has exactly this name. */
  async find(name: string): Promise<FileEntry | undefined> {
    const { files } = await this.list({ prefix: name, pageSize: 1 });
    // Of all names with this prefix, the name itself comes first.
    return files.find(({ file_name }) => file_name === name);
  }

  async versions(
    fileId: string,
    { page, pageSize }: PageQuery = {},
  ): Promise<NumberedPage & { readonly versions: readonly FileDetails[] }> {
    const path = `${filePath(fileId)}/versions${query({ page, page_size: pageSize })}`;
    return this.#deps.calls.data(get(path));
  }

  /** Makes an earlier version the newest. */
  async restore(fileId: string, version: number): Promise<FileDetails> {
    this.#deps.onChange?.(fileId);
    const path = `${filePath(fileId)}/versions/${version}/restore`;
    return this.#deps.calls.data({ method: 'POST', path, isIdempotent: false });
  }

  /**
   * Removes the versions that the rule does not keep, and yields them, the newest first; with `dryRun` it removes
   * nothing. The newest version of all stays. Throws `invalid_argument` for a rule that keeps nothing.
   */
  async *prune(
    fileId: string,
    { last, daily, weekly, monthly }: KeepRule,
    { dryRun = false }: { readonly dryRun?: boolean | undefined } = {},
  ): AsyncGenerator<FileDetails> {
    const rule = { keep_last: last, keep_daily: daily, keep_weekly: weekly, keep_monthly: monthly };
    const path = `${filePath(fileId)}/versions/prune`;
    let before: number | undefined;
    for (let more = true; more; ) {
      const request = jsonBody({ ...rule, dry_run: dryRun, before });
      const call = { method: 'POST', path, isIdempotent: dryRun, ...request } as const;
      const answer = await this.#deps.calls.data<{ versions: FileDetails[]; more: boolean }>(call);
      yield* answer.versions;
      before = answer.versions.at(-1)?.version;
      more = answer.more;
    }
  }

  /** Deletes a file with all its versions. Throws `not_found` if there is none. */
  async delete(fileId: string): Promise<void> {
    this.#deps.onChange?.(fileId);
    const path = filePath(fileId);
    await this.#deps.calls.data({ method: 'DELETE', path, isIdempotent: false });
  }
}
