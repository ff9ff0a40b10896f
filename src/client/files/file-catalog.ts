// The calls of the file clients that transfer no content: lookups, listings, renames, restores and deletes. A parameter `file`
// is an id or a name.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import { deletesAllVersions } from '../../base/unknown-names.js';
import { folderArgument, refuseOtherOptions, stringArgument, wrongArgument, wrongType } from '../arguments.js';
import { checkClauseNames } from '../prune-rule.js';
import { type DeletedQuery, listDeleted, purgeDeleted, restoreDeleted } from './deleted-file-calls.js';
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
} from './file-shapes.js';
import { type FileCalls, filePath, getCall, isFileId, postCall, query } from './http-call.js';
import { type MatchOptions, matchHeader } from './if-match.js';
import { longCall } from './long-call.js';
import { requireCurrentServer } from './require-current-server.js';

export interface Cancelable {
  readonly signal?: AbortSignal | undefined;
}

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

export interface FileCatalogDeps {
  readonly calls: FileCalls;
  /** Called for each file that has changed. */
  readonly onChange?: ((fileId: string) => void) | undefined;
}

export abstract class FileCatalog {
  readonly #deps: FileCatalogDeps;

  constructor(deps: FileCatalogDeps) {
    this.#deps = deps;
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
   * throughout is listed exactly once.
   */
  async *listPages({
    prefix,
    after = '',
    pageSize = protocolLimits.filesCursorPageCountMax,
  }: CursorQuery = {}): AsyncGenerator<readonly FileEntry[], undefined> {
    for (let last = after; ;) {
      const { files, more } = await this.#listAfter({ prefix, after: last, pageSize });
      // A page that does not say whether more follow must not pass for the whole list.
      if (more === undefined) await requireCurrentServer(this.#deps.calls, undefined);
      if (files.length === 0) return undefined;
      last = files.at(-1)!.file_name;
      yield files;
      if (!more) return undefined;
    }
  }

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
    { version, signal }: Cancelable & { readonly version?: number | undefined } = {},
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
    const call = { ...postCall('/api/v1/files/batch/digests', request), isIdempotent: true, signal };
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
    const call = postCall(
      `${filePath(fileId)}/rename`,
      { file_name: stringArgument(newName, 'newName') },
      await matchHeader(this.#deps.calls, ifMatch, signal),
    );
    return this.#deps.calls.data<FileDetails>({ ...call, isIdempotent: false, signal });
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
        ...postCall('/api/v1/folders/move', request),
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
    return longCall(this.#deps.calls, { ...postCall('/api/v1/folders/snapshot', request), isIdempotent, signal });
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
    return longCall(this.#deps.calls, { ...postCall('/api/v1/folders/open', request), isIdempotent: true, signal });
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
    const headers = await matchHeader(this.#deps.calls, ifMatch);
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
    const { last, daily, weekly, monthly, withinSeconds } = rule;
    if (withinSeconds) await requireCurrentServer(this.#deps.calls, undefined);
    const counts = { keep_last: last, keep_daily: daily, keep_weekly: weekly, keep_monthly: monthly };
    let before: number | undefined;
    for (let more = true; more;) {
      const call = postCall(path, { ...counts, keep_within_seconds: withinSeconds, dry_run: dryRun, before });
      const response = await this.#deps.calls.data<{ versions: FileDetails[]; more: boolean }>({
        ...call,
        isIdempotent: dryRun,
      });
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
    const headers = await matchHeader(this.#deps.calls, ifMatch);
    if ((version ?? expectedVersion ?? undefined) !== undefined)
      await requireCurrentServer(this.#deps.calls, undefined);
    this.#deps.onChange?.(fileId);
    // A file that was renamed after the lookup is no longer the one that the caller means.
    const path =
      filePath(fileId) +
      query({
        file_name: name ?? (fileId === file ? undefined : file),
        version: version ?? undefined,
        expected_version: expectedVersion ?? undefined,
        purge: purge ? 'true' : undefined,
      });
    await this.#deps.calls.data({ method: 'DELETE', path, headers, isIdempotent: false });
  }

  /** Ends the grace period of the deleted files of this name. Throws `not_found` if there are none. */
  purgeDeleted(name: string): Promise<void> {
    return purgeDeleted(this.#deps.calls, stringArgument(name, 'name'));
  }
}
