// The metadata of files: names, ids and versions. Changes use optimistic concurrency: each is one transaction,
// conditional on the rows that it read, and is retried on conflict. All writers in a process share one catalog, so that
// it can keep them from starving each other.

import { agreedTime } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { ExpiringVersions } from '../../base/names/keep-rule.js';
import { overwriteRefusal, rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import { localState } from '../../meta/commit-retry.js';
import { prefixRange } from '../../meta/keys.js';
import type { KeyValue, ReadOptions } from '../../meta/kv.js';
import { DeletedFiles } from './deleted-files.js';
import { sumOfCounts } from './file-counts.js';
import { expiringOfFile, newestFirst, readVersionRow } from './file-history.js';
import {
  type CursorPage,
  type CursorRequest,
  type FileCounts,
  type FileInfo,
  fileNotFound,
  nameNotFound,
  type PageOf,
  type PageRequest,
} from './file-info.js';
import { FileMover } from './file-mover.js';
import { type DeleteOptions, FileRemover } from './file-remover.js';
import { manifestsReferrer } from './file-roots.js';
import { decodeFileRow, fileInfo, fileKeys, fileNamesWithin } from './file-rows.js';
import { ListCursors } from './list-cursors.js';
import type { FoundVersion } from './open-file.js';
import { cursorPageSize, readPage, resolvePage } from './page.js';
import { type FoundFile, foundFile, putVersions } from './put-versions.js';
import { findRetried } from './retried-uploads.js';
import {
  type Condition,
  type NewVersion,
  nextVersion,
  type PlannedVersion,
  VersionAdder,
  type VersionAdderDeps,
} from './version-adder.js';
import type { VersionOptions } from './version-options.js';
import { VersionRemover } from './version-remover.js';

export interface FileCatalogDeps extends VersionAdderDeps {
  readonly rules: WriteRules;
}

export class FileCatalog {
  readonly mover: FileMover;
  readonly deleted: DeletedFiles;
  readonly versionRemover: VersionRemover;
  readonly #adder: VersionAdder;
  readonly #remover: FileRemover;
  readonly #rules: WriteRules;
  readonly #cursors = new ListCursors();

  constructor(private readonly deps: FileCatalogDeps) {
    this.#rules = deps.rules;
    this.#adder = new VersionAdder(deps);
    this.mover = new FileMover({
      kv: deps.kv,
      adder: this.#adder,
      clock: deps.clock,
      rules: this.#rules,
      read: (fileId) => this.#readById(fileId),
      remove: async (file) => void (await this.#remover.deleteUnchanged(file)),
    });
    const shared = {
      ...deps,
      adder: this.#adder,
      release: (manifests: readonly BlobHash[]) => this.#release(manifests),
    };
    this.deleted = new DeletedFiles(shared);
    this.#remover = new FileRemover({
      ...shared,
      deleted: this.deleted,
      find: (fileId, options) => this.#findById(fileId, options),
    });
    this.versionRemover = new VersionRemover({
      ...shared,
      remover: this.#remover,
      read: (fileId) => this.#readById(fileId),
    });
  }

  add(added: NewVersion): Promise<FileInfo> {
    return this.#rules.charge(added.name, rowCost(added.manifest.bytes), () => this.addCharged(added));
  }

  /** Like `add`, for a version whose size counts in the quotas already, as a reservation or an upload session. */
  addCharged(added: NewVersion): Promise<FileInfo> {
    return this.#adder.add({ ...added, when: this.#condition(added.name, added.when) });
  }

  /** Fails early if a precondition of `add` would fail now, before the client uploads anything. */
  checkNew(added: PlannedVersion): Promise<void> {
    return this.#adder.checkNew({ ...added, when: this.#condition(added.name, added.when) });
  }

  /** The version that an earlier upload with the same idempotency key has added. */
  async findRetried(added: PlannedVersion): Promise<FileInfo | undefined> {
    if (added.idempotencyKey === undefined) return undefined;
    return findRetried(this.deps.kv, (await this.#read(fileKeys.byName(added.name)))?.row, added);
  }

  /** Adds the rule of a write-once namespace to a precondition. */
  #condition(name: string, when: Condition | undefined): Condition | undefined {
    if (!this.#rules.isWriteOnce(name)) return when;
    return (current) => {
      when?.(current);
      if (current !== undefined) throw overwriteRefusal(`the file ${JSON.stringify(name)}`);
    };
  }

  /** Adds a version with the content of an earlier one. Throws `not_found` if there is no such file or version. */
  async restore(
    fileId: string,
    version: number,
    { when, writer }: Pick<VersionOptions, 'when' | 'writer'> = {},
  ): Promise<FileInfo> {
    return this.#adder.change(async () => {
      const found = await this.#readById(fileId);
      this.#condition(found.row.name, when)?.(fileInfo(found.row, found.row.latest));
      const { manifest, attributes } = await readVersionRow(this.deps.kv, found.row, version);
      const row = nextVersion(this.deps.clock, found.row, {
        manifest,
        attributes: { ...attributes, writer },
        isRestored: true,
      });
      const { kv } = this.deps;
      const succeeded = await this.#rules.charge(row.name, rowCost(manifest.bytes), () =>
        putVersions(kv, kv, [{ before: found, row }]),
      );
      return succeeded ? fileInfo(row, row.latest) : undefined;
    });
  }

  /** Throws `not_found` if there is no such file or version. Without `version`, finds the latest. */
  async find(fileId: string, version?: number): Promise<FoundVersion> {
    const { row } = await this.#readById(fileId);
    const found = version === undefined ? row.latest : await readVersionRow(this.deps.kv, row, version);
    return { info: fileInfo(row, found), manifest: found.manifest };
  }

  async findByName(name: string): Promise<FileInfo | undefined> {
    const found = await this.#read(fileKeys.byName(name));
    return found && fileInfo(found.row, found.row.latest);
  }

  /**
   * Lists files sorted by the bytes of their names. The first call for a prefix counts all matching names and scans the
   * earlier pages. Later calls resume from cached cursors, until any file changes, unless `within` limits the namespaces.
   */
  async list(prefix: string, request: PageRequest, within?: readonly string[]): Promise<PageOf<FileInfo>> {
    const { page, pageSize, skip } = resolvePage(request);
    const kv = fileNamesWithin(this.deps.kv, within);
    const range = prefixRange(fileKeys.byName(prefix));
    if (within !== undefined) {
      const [rows, total] = await Promise.all([readPage(kv, range, { page, pageSize, skip }), kv.count(range)]);
      return { items: rows.map(infoOf), total, page, pageSize };
    }
    const { revision, counts } = await sumOfCounts(this.deps.kv);
    this.#cursors.setRevision(revision);
    const total = prefix === '' ? counts.files : (this.#cursors.total(prefix) ?? (await kv.count(range)));
    const found = await readPage(kv, range, { page, pageSize, skip }, this.#cursors.nearest(prefix, skip));
    this.#cursors.remember(revision, prefix, total, skip + found.length, found.at(-1)?.key);
    return { items: found.map(infoOf), total, page, pageSize };
  }

  /** Lists the files whose names sort after `after`. Reads only that page, and counts nothing. */
  async listAfter({ prefix = '', after, pageSize, within }: CursorRequest & Within): Promise<CursorPage> {
    const { items, more } = await fileNamesWithin(this.deps.kv, within).range(prefixRange(fileKeys.byName(prefix)), {
      after: fileKeys.byName(after),
      limit: cursorPageSize(pageSize),
    });
    return { items: items.map(infoOf), more };
  }

  /** Lists versions, newest first. Throws `not_found` if there is no such file. */
  async versions(fileId: string, request: PageRequest): Promise<PageOf<FileInfo>> {
    const { page, pageSize, skip } = resolvePage(request);
    const { row } = await this.#readById(fileId);
    const { latest, versions: total } = row;
    // If no version was pruned, the page's first version can be computed. Otherwise scan the earlier pages.
    let left = total === latest.version ? 0 : skip;
    const items: FileInfo[] = [];
    for await (const version of newestFirst(this.deps.kv, row, latest.version - skip + left)) {
      if (left-- > 0) continue;
      items.push(fileInfo(row, version));
      if (items.length === pageSize) break;
    }
    return { items, total, page, pageSize };
  }

  /** See `NamedFiles.versionsBefore`. */
  async versionsBefore(fileId: string, before: number, pageSize: number): Promise<CursorPage & { total: number }> {
    const { row } = await this.#readById(fileId);
    const items: FileInfo[] = [];
    for await (const version of newestFirst(this.deps.kv, row, Math.min(row.latest.version, before - 1))) {
      if (items.length === pageSize) return { items, more: true, total: row.versions };
      items.push(fileInfo(row, version));
    }
    return { items, more: false, total: row.versions };
  }

  /** See `NamedFiles.expiring`. */
  async expiring({ fileId, name }: FileInfo): Promise<ExpiringVersions | undefined> {
    const rule = this.#rules.keepRuleOf(name);
    const found = rule && (await this.#findById(fileId));
    return found && expiringOfFile(this.deps.kv, found.row, rule, agreedTime(this.deps.clock).now);
  }

  /** See `NamedFiles.delete`. */
  delete(fileId: string, options: DeleteOptions): Promise<void> {
    return this.#remover.delete(fileId, options);
  }

  /** Like `delete`, for the file that has this name at the time of the change. */
  async deleteByName(name: string, { when, purges }: DeleteOptions): Promise<void> {
    const remove = async (options?: ReadOptions) => {
      const found = await this.#read(fileKeys.byName(name), options);
      if (found === undefined) throw nameNotFound(name);
      const check: Condition = (current) => {
        if (current?.name !== name) throw nameNotFound(name);
        when?.(current);
      };
      await this.#remover.delete(found.row.fileId, { when: check, purges }, found);
    };
    // The local state may lack the name, or have it for an earlier file.
    await remove(localState).catch((error) => (errorCode(error) === 'not_found' ? remove() : Promise.reject(error)));
  }

  #release(manifests: readonly BlobHash[]): void {
    const { store, retention } = this.deps;
    retention.release(manifestsReferrer(store, manifests));
  }

  async counts(): Promise<FileCounts> {
    return (await sumOfCounts(this.deps.kv)).counts;
  }

  async #read(key: Uint8Array, options?: ReadOptions): Promise<FoundFile | undefined> {
    return foundFile(await this.deps.kv.get(key, options));
  }

  async #findById(fileId: string, options?: ReadOptions): Promise<FoundFile | undefined> {
    return isFileId(fileId) ? this.#read(fileKeys.byId(fileId), options) : undefined;
  }

  async #readById(fileId: string): Promise<FoundFile> {
    const found = await this.#findById(fileId);
    if (found === undefined) throw fileNotFound(fileId);
    return found;
  }
}

function isFileId(text: string): boolean {
  return /^f_[0-9a-f]{12,64}$/.test(text);
}

function infoOf({ value }: KeyValue): FileInfo {
  const row = decodeFileRow(value);
  return fileInfo(row, row.latest);
}
