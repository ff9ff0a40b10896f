// The base of the Node and browser file clients. Every step of an upload can be retried, so it survives lost connections
// and server restarts. A parameter `file` is an id or a name.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import { type Random, uniqueName } from '../../base/random.js';
import { deletesAllVersions } from '../../base/unknown-names.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import {
  checkOptionNames,
  folderArgument,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongArgument,
  wrongType,
} from '../arguments.js';
import { type ContentInput, piecesArgument } from '../content-argument.js';
import { checkClauseNames, requireClauses } from '../prune-rule.js';
import type { BaseInput, ReuseOptions } from '../transport/delta-calls.js';
import { type DeletedQuery, listDeleted, purgeDeleted, restoreDeleted } from './deleted-file-calls.js';
import { DirectRoute } from './direct-route.js';
import { type DirectUploadDeps, directUpload, type NewVersionOptions } from './direct-upload.js';
import { type CancelOptions, discardOnCancel } from './discard-on-cancel.js';
import type {
  CursorQuery,
  DeletedFile,
  Expiring,
  FileDetails,
  FileEntry,
  FilesPage,
  FolderEntries,
  FolderSnapshot,
  NumberedPage,
  OpenedTree,
  PageQuery,
  SessionState,
  UploadedFile,
} from './file-shapes.js';
import {
  copiesHeader,
  type FileCalls,
  filePath,
  getCall,
  type HttpCall,
  isFileId,
  jsonBody,
  keyedCall,
  query,
} from './http-call.js';
import { cannotMatch, type MatchOptions, matchHeader } from './if-match.js';
import { explainUnknownRoute, longCall } from './long-call.js';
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

export interface SnapshotOptions extends Cancelable {
  /** Replaces only this folder of the latest version, and keeps the rest. */
  readonly into?: string | undefined;
  /** Allows the version to drop the edits of others, and to empty or halve what it replaces. */
  readonly replace?: boolean | undefined;
  /** Compare-and-swap: throws `failed_precondition` unless this is the latest version. 0 requires a new name. */
  readonly expectedVersion?: number | undefined;
  /** Why the version exists, in at most 4 KiB. */
  readonly message?: string | undefined;
}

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

export interface DeleteFileOptions extends MatchOptions {
  /** Throws `not_found` unless the file still has this name. */
  readonly name?: string | undefined;
  /** Throws `invalid_argument` unless this is the file's only version. */
  readonly version?: number | undefined;
  /** Throws `failed_precondition` unless this is the file's latest version. Unlike `ifMatch`, it notices equal content. */
  readonly expectedVersion?: number | undefined;
  /** The file gets no grace period, so it cannot be restored. */
  readonly purge?: boolean | undefined;
}

export interface DownloadFileOptions {
  readonly version?: number | undefined;
  /** The offset of the first byte. Without `length`, the download continues to the end of the file. */
  readonly start?: number | undefined;
  readonly length?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface BasicFileClientDeps<Session> extends Pick<DirectUploadDeps, 'prepare' | 'checksumOf'> {
  readonly calls: FileCalls;
  readonly random: Random;
  /** `sender` identifies the session object in its requests. */
  openSession(state: SessionState, sender: string): Session;
  /** Called for each file that has changed. */
  readonly onChange?: ((fileId: string) => void) | undefined;
}

type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

interface Cancelable {
  readonly signal?: AbortSignal | undefined;
}

function post(path: string, request: object, more?: HttpCall['headers']) {
  const { body, headers } = jsonBody(request);
  return { method: 'POST', path, body, headers: { ...headers, ...more } } as const;
}

export abstract class BasicFileClient<Session extends UploadSession = UploadSession> {
  readonly #deps: BasicFileClientDeps<Session>;
  readonly #uploadRoute = new DirectRoute();

  constructor(deps: BasicFileClientDeps<Session>) {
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
    const { calls, random, prepare, checksumOf, onChange } = this.#deps;
    const isStored = () => this.#isLatest(name, bytes, options.signal);
    const direct = async (path: string) => {
      const deps = { calls, key: uniqueName(random), prepare, checksumOf, isStored };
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
    matchHeader(options.ifMatch);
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
    const call = { ...post('/api/v1/uploads', request, copiesHeader(copiesMin)), isIdempotent: true, signal };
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
      ...matchHeader(ifMatch),
      ...copiesHeader(copiesMin),
    };
    const call = post('/api/v1/files/stored', request, headers);
    const stored = await keyedCall<FileDetails>(this.#deps.calls, { ...call, signal });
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
    if (manifest === undefined)
      throw new CairnError('unimplemented', 'this server is too old to copy files', { reason: 'old_server' });
    return this.addStored(newName, manifest, {
      s3Headers,
      ...options,
      contentType: options.contentType ?? type ?? undefined,
    });
  }

  /** Throws `no_space` if a file of this size would exceed a quota now. Reserves nothing. Servers before 0.6.0 accept any size. */
  async checkQuota(name: string, size: number, { signal }: Cancelable = {}): Promise<void> {
    const call = post('/api/v1/uploads/check', { file_name: stringArgument(name, 'name'), file_size: size });
    await this.#deps.calls.data({ ...call, isIdempotent: true, signal }).catch((error: unknown) => {
      if (errorCode(error) !== 'unimplemented') throw error;
    });
  }

  /** Returns one page of incomplete uploads, or of those of the file `name`. */
  async listUploadSessions({
    page,
    pageSize,
    name,
  }: PageQuery & { readonly name?: string | undefined } = {}): Promise<Session[]> {
    const path = `/api/v1/uploads${query({ page, page_size: pageSize, file_name: name })}`;
    const { uploads } = await this.#deps.calls.data<{ uploads: SessionState[] }>(getCall(path));
    // Older servers ignore the name.
    return uploads
      .filter(({ file_name }) => name === undefined || file_name === name)
      .map((state) => this.#deps.openSession(state, uniqueName(this.#deps.random)));
  }

  /** Discards an incomplete upload. Throws `not_found` if there is none with this ID. */
  async abortUploadSession(uploadId: string): Promise<void> {
    const path = `/api/v1/uploads/${encodeURIComponent(stringArgument(uploadId, 'uploadId'))}`;
    await this.#deps.calls.data({ method: 'DELETE', path, isIdempotent: true });
  }

  /** Returns a file's details. Throws `not_found` if the file or version does not exist. */
  async info(file: string, { version }: { readonly version?: number | undefined } = {}): Promise<FileDetails> {
    return this.#deps.calls.data(getCall(`${filePath(await this.idOf(file))}/info${query({ version })}`));
  }

  /** Returns one page of files, sorted bytewise by name, and their total. To read all files, use `listPages`. */
  list({
    prefix,
    page,
    pageSize,
  }: PageQuery & { readonly prefix?: string | undefined } = {}): Promise<
    NumberedPage & Pick<FolderEntries, 'unreadable'> & { readonly files: readonly FileEntry[] }
  > {
    return this.#deps.calls.data(getCall(`/api/v1/files${query({ prefix, page, page_size: pageSize })}`));
  }

  /**
   * Yields all files in non-empty pages, sorted bytewise by name, starting after the name `after`. A file that exists
   * throughout is listed exactly once. Servers before 0.3.0 have no cursors, and may skip files if others are deleted.
   */
  async *listPages({
    prefix,
    after = '',
    pageSize = protocolLimits.filesCursorPageCountMax,
  }: CursorQuery = {}): AsyncGenerator<readonly FileEntry[], undefined> {
    let last = after;
    let page = await this.#listAfter({ prefix, after, pageSize });
    for (;;) {
      const files = page.files.filter(({ file_name }) => comparePaths(file_name, last) > 0);
      last = files.at(-1)?.file_name ?? last;
      if (files.length > 0) yield files;
      const more = 'more' in page ? page.more : page.page * page.page_size < page.total;
      if (!more || page.files.length === 0) return undefined;
      page =
        'more' in page
          ? await this.#listAfter({ prefix, after: last, pageSize })
          : await this.list({ prefix, page: page.page + 1, pageSize });
    }
  }

  /** A server without cursors ignores `after`, and returns the first numbered page. */
  #listAfter({ prefix, after = '', pageSize }: CursorQuery): Promise<FilesPage> {
    return this.#deps.calls.data(getCall(`/api/v1/files${query({ prefix, after, page_size: pageSize })}`));
  }

  /** Lists the files and folders directly under `prefix`, such as `photos/`, starting after the name `after`. */
  folder({ prefix, after, pageSize }: CursorQuery = {}): Promise<FolderEntries> {
    return this.#deps.calls.data(getCall(`/api/v1/folders${query({ prefix, after, page_size: pageSize })}`));
  }

  /** Returns the file with exactly this name, or undefined. */
  async find(name: string): Promise<FileEntry | undefined> {
    const { files } = await this.#listAfter({ prefix: name, pageSize: 1 });
    // An exact match sorts before every other name with this prefix.
    return files.find(({ file_name }) => file_name === name);
  }

  /** Returns the details of the file with exactly this name. Throws `not_found` if the file or version does not exist. */
  async infoByName(name: string, options?: { readonly version?: number | undefined }): Promise<FileDetails> {
    return this.info(await this.#idOfName(stringArgument(name, 'name')), options);
  }

  protected async idOf(file: string, signal?: AbortSignal): Promise<string> {
    return isFileId(file) ? file : unlessCanceled(this.#idOfName(file), signal);
  }

  async #idOfName(name: string): Promise<string> {
    const found = await this.find(name);
    if (found !== undefined) return found.file_id;
    throw new CairnError('not_found', `there is no file ${JSON.stringify(name)}`, {
      subject: { kind: 'file', id: name },
    });
  }

  /** Returns the BLAKE3 of a file's content as `blake3:HEX`. For the first call, the server may have to read the file. */
  async digest(
    file: string,
    { version, signal }: Pick<DownloadFileOptions, 'version' | 'signal'> = {},
  ): Promise<string> {
    const call = getCall(`${filePath(await this.idOf(file, signal))}/digest${query({ version })}`, signal);
    return (await longCall<{ digest: string }>(this.#deps.calls, call)).digest;
  }

  /** Like `digest`, for up to 1,000 listed files. The result has `undefined` for one that is missing or unreadable. */
  async digests(
    files: readonly Pick<FileEntry, 'file_id' | 'version'>[],
    { signal }: Cancelable = {},
  ): Promise<(string | undefined)[]> {
    if (!Array.isArray(files)) throw wrongType('files', 'an array', files);
    if (files.length === 0) return [];
    const request = { files: files.map((file) => ({ file_id: file?.file_id, version: file?.version })) };
    const call = { ...post('/api/v1/files/batch/digests', request), isIdempotent: true, signal };
    const { digests } = await longCall<{ digests: (string | null)[] }>(this.#deps.calls, call);
    return digests.map((digest) => digest ?? undefined);
  }

  /** Renames a file, which keeps its id and its versions. Throws `already_exists` if another file has the name. */
  async rename(
    file: string,
    newName: string,
    { ifMatch, signal, ...others }: Cancelable & MatchOptions = {},
  ): Promise<FileDetails> {
    refuseOtherOptions(others);
    const fileId = await this.idOf(file, signal);
    this.#deps.onChange?.(fileId);
    const call = post(
      `${filePath(fileId)}/rename`,
      { file_name: stringArgument(newName, 'newName') },
      matchHeader(ifMatch),
    );
    return this.#deps.calls.data<FileDetails>({ ...call, isIdempotent: false, signal }).catch(explainUnknownRoute);
  }

  /**
   * Renames all files of a folder, such as `photos/`. Throws `already_exists`, before it moves any, if a new name is taken.
   * It is not atomic: a later error states how many files have moved, and the same call then moves the rest.
   */
  async moveFolder(
    fromPrefix: string,
    toPrefix: string,
    { signal, ...others }: Cancelable = {},
  ): Promise<{ readonly count: number } & Expiring> {
    refuseOtherOptions(others);
    const request = { from: stringArgument(fromPrefix, 'fromPrefix'), to: stringArgument(toPrefix, 'toPrefix') };
    try {
      return await longCall(this.#deps.calls, {
        ...post('/api/v1/folders/move', request),
        isIdempotent: false,
        signal,
      });
    } catch (cause) {
      const code = errorCode(cause);
      if (!['unavailable', 'timeout', 'canceled'].includes(code)) throw cause;
      throw new CairnError(code, `${(cause as Error).message}; files may have moved, so check both folders`, { cause });
    }
  }

  /** Stores a folder, such as `photos/`, as the next version of a named tree, unless the latest one is the same. */
  async snapshot(
    prefix: string,
    treeName: string,
    { into, replace = false, expectedVersion, message, signal, ...others }: SnapshotOptions = {},
  ): Promise<FolderSnapshot> {
    refuseOtherOptions(others);
    const request = {
      prefix: stringArgument(prefix, 'prefix'),
      tree_name: stringArgument(treeName, 'treeName'),
      // Always sent, because a server without the guards refuses it.
      replace,
      path: into === undefined ? undefined : folderArgument(into, 'into'),
      expected_version: expectedVersion,
      message,
    };
    const isIdempotent = expectedVersion === undefined;
    return longCall(this.#deps.calls, { ...post('/api/v1/folders/snapshot', request), isIdempotent, signal });
  }

  /**
   * Creates the files of a tree (`site`, `site@3` or a digest) in a folder. If one exists with other content, it gets a new
   * version with `overwrite`; otherwise the call throws `already_exists` before it writes any.
   */
  async openTree(
    reference: string,
    prefix: string,
    { overwrite, signal, ...others }: Cancelable & { readonly overwrite?: boolean | undefined } = {},
  ): Promise<OpenedTree> {
    refuseOtherOptions(others);
    const request = {
      tree: stringArgument(reference, 'reference'),
      prefix: stringArgument(prefix, 'prefix'),
      overwrite,
    };
    return longCall(this.#deps.calls, { ...post('/api/v1/folders/open', request), isIdempotent: true, signal });
  }

  async versions(
    file: string,
    { page, pageSize }: PageQuery = {},
  ): Promise<NumberedPage & { readonly versions: readonly FileDetails[] }> {
    const path = `${filePath(await this.idOf(file))}/versions${query({ page, page_size: pageSize })}`;
    return this.#deps.calls.data(getCall(path));
  }

  /** Yields the deleted files that can still be restored, sorted by name, and then newest first. */
  deleted(which: DeletedQuery = {}): AsyncGenerator<DeletedFile> {
    return listDeleted(this.#deps.calls, which);
  }

  /**
   * Restores an earlier version as the latest one. For a name, it may be a version of a deleted file. Without `version`,
   * restores the file that was deleted last: with all its versions if the name is free, and otherwise as the next version.
   */
  async restore(file: string, version?: number, { ifMatch, ...others }: MatchOptions = {}): Promise<FileDetails> {
    refuseOtherOptions(others);
    const ofDeleted = async () => {
      const restored = await restoreDeleted(this.#deps.calls, stringArgument(file, 'file'), version, ifMatch);
      this.#deps.onChange?.(restored.file_id);
      return restored;
    };
    if (version === undefined) {
      if (isFileId(file)) throw wrongArgument('version', 'is required, unless the file is given by its name');
      return ofDeleted();
    }
    return this.#restore(file, version, ifMatch).catch(async (error: unknown) => {
      if (errorCode(error) !== 'not_found' || isFileId(file)) throw error;
      // The first error says best what is missing.
      const isMissing = (other: unknown) => ['not_found', 'permission_denied'].includes(errorCode(other));
      return ofDeleted().catch((other: unknown) => Promise.reject(isMissing(other) ? error : other));
    });
  }

  async #restore(file: string, version: number, ifMatch: MatchOptions['ifMatch']): Promise<FileDetails> {
    const fileId = await this.idOf(file);
    this.#deps.onChange?.(fileId);
    const path = `${filePath(fileId)}/versions/${version}/restore`;
    const headers = await this.#matchHeader(fileId, ifMatch);
    return this.#deps.calls.data({ method: 'POST', path, headers, isIdempotent: false });
  }

  /**
   * Removes the versions that the retention rule does not keep, and yields them newest first. With `dryRun`, removes
   * nothing. The latest version is always kept. Throws `invalid_argument` for a rule that keeps nothing.
   */
  async *prune(
    file: string,
    rule: KeepRule,
    { dryRun = false, ...others }: { readonly dryRun?: boolean | undefined } = {},
  ): AsyncGenerator<FileDetails> {
    checkClauseNames(rule);
    refuseOtherOptions(others);
    const path = `${filePath(await this.idOf(file))}/versions/prune`;
    const call = ({ last, daily, weekly, monthly, withinSeconds }: KeepRule, isDryRun: boolean, before?: number) => {
      const counts = { keep_last: last, keep_daily: daily, keep_weekly: weekly, keep_monthly: monthly };
      const request = post(path, { ...counts, keep_within_seconds: withinSeconds, dry_run: isDryRun, before });
      return this.#deps.calls.data<{ versions: FileDetails[]; more: boolean }>({ isIdempotent: isDryRun, ...request });
    };
    await requireClauses(rule, (probe) => call(probe, true));
    let before: number | undefined;
    for (let more = true; more;) {
      const response = await call(rule, dryRun, before);
      yield* response.versions;
      before = response.versions.at(-1)?.version;
      more = response.more;
    }
  }

  /** Deletes a file and all its versions, which may get a grace period for `restore`. Throws `not_found` if it does not exist. */
  async delete(file: string, options: DeleteFileOptions = {}): Promise<void> {
    // biome-ignore lint/complexity/noArguments: Other calls take a version here, but the number from `map` is an index.
    const isVersion = typeof options === 'number' && arguments.length === 2;
    const { name, version, expectedVersion, ifMatch, purge, ...others }: DeleteFileOptions = isVersion
      ? { version: options }
      : options;
    refuseOtherOptions(others, deletesAllVersions);
    if (typeof (purge ?? false) !== 'boolean') throw wrongType('purge', 'a boolean', purge);
    const fileId = await this.idOf(file);
    // Servers before 0.6.0 ignore `version` and `expected_version`.
    if (
      expectedVersion !== undefined &&
      expectedVersion !== null &&
      (await this.info(fileId)).version !== Number(expectedVersion)
    )
      throw new CairnError('failed_precondition', `the latest version of the file is not ${expectedVersion}`);
    const only = version === undefined || version === null ? undefined : await this.#onlyVersion(fileId, version);
    const headers = await this.#matchHeader(fileId, ifMatch === undefined ? only?.manifest : ifMatch);
    this.#deps.onChange?.(fileId);
    // A file that was renamed after the lookup is no longer the one that the caller means.
    const path =
      filePath(fileId) +
      query({
        file_name: name ?? (fileId === file ? undefined : file),
        version: only?.version,
        expected_version: expectedVersion ?? undefined,
        purge: purge ? 'true' : undefined,
      });
    await this.#deps.calls.data({ method: 'DELETE', path, headers, isIdempotent: false });
  }

  /** Ends the grace period of the deleted files of this name. Throws `not_found` if there are none. */
  purgeDeleted(name: string): Promise<void> {
    return purgeDeleted(this.#deps.calls, stringArgument(name, 'name'));
  }

  async #onlyVersion(fileId: string, version: number): Promise<FileDetails> {
    const { total, versions } = await this.versions(fileId, { pageSize: 1 });
    if (total === 1 && versions[0]?.version === Number(version)) return versions[0];
    throw wrongArgument('version', "is not the file's only version: prune old versions, or omit it to delete all");
  }

  /** For the routes that 0.1.0 has too. That release is the one that reports no manifest. */
  async #matchHeader(fileId: string, ifMatch: MatchOptions['ifMatch']): Promise<Record<string, string>> {
    const headers = matchHeader(ifMatch);
    if (ifMatch !== undefined && (await this.info(fileId)).manifest === undefined) throw cannotMatch();
    return headers;
  }
}
