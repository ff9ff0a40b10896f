// The metadata of files: names, ids and versions. Changes use optimistic concurrency: each is one transaction,
// conditional on the rows that it read, and is retried on conflict. All writers in a process share one catalog, so that
// it can keep them from starving each other.

import { NameLocks } from '../../base/async/name-locks.js';
import { agreedTime } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { checkKeepRule, type ExpiringVersions, type KeepRule } from '../../base/names/keep-rule.js';
import { nextNameTime } from '../../base/names/name-time.js';
import { overwriteRefusal, rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import { PruneBatches, type PruneOptions } from '../../base/names/prune-batches.js';
import { localState } from '../../meta/commit-retry.js';
import { prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, ReadOptions } from '../../meta/kv.js';
import { DeletedFiles } from './deleted-files.js';
import { hasNegativeCount, readCounts, sumCounts, sumOfCounts } from './file-counts.js';
import { expiringOfFile, fileHistory, findVersionRow, newestFirst } from './file-history.js';
import {
  type CursorPage,
  type CursorRequest,
  type FileCounts,
  type FileInfo,
  fileNotFound,
  nameNotFound,
  type PageOf,
  type PageRequest,
  timesOfFile,
} from './file-info.js';
import { FileMover } from './file-mover.js';
import { type DeleteOptions, FileRemover } from './file-remover.js';
import { manifestsReferrer } from './file-roots.js';
import {
  decodeFileRow,
  encodeCounts,
  type FileRow,
  fileInfo,
  fileKeys,
  fileNamesWithin,
  lastNumberOf,
  putsOfFile,
  type VersionRow,
} from './file-rows.js';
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

export interface FileCatalogDeps extends VersionAdderDeps {
  readonly rules: WriteRules;
}

export class FileCatalog {
  readonly mover: FileMover;
  readonly deleted: DeletedFiles;
  readonly #adder: VersionAdder;
  readonly #remover: FileRemover;
  readonly #rules: WriteRules;
  readonly #batches: PruneBatches<VersionRow>;
  /** Tools delete all versions of a file at once, and these would force each other to retry. */
  readonly #versionDeletes = new NameLocks();
  readonly #cursors = new ListCursors();

  constructor(private readonly deps: FileCatalogDeps) {
    this.#rules = deps.rules;
    this.#batches = new PruneBatches(deps.clock);
    this.#adder = new VersionAdder(deps);
    this.mover = new FileMover({
      kv: deps.kv,
      adder: this.#adder,
      clock: deps.clock,
      rules: this.#rules,
      read: (fileId) => this.#readById(fileId),
      remove: async (file) => void (await this.#deleteUnchanged(file, {})),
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
      const { manifest, attributes } = await this.#version(found.row, version);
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
    const found = version === undefined ? row.latest : await this.#version(row, version);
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

  /** See `NamedFiles.prune`. */
  async prune(
    fileId: string,
    rule: KeepRule,
    { when, ...options }: PruneOptions & { readonly when?: Condition | undefined } = {},
  ): Promise<FileInfo[]> {
    checkKeepRule(rule);
    const pruned = await this.#adder.change(async () => {
      const { item, row } = await this.#readById(fileId);
      when?.(fileInfo(row, row.latest));
      const remove = (versions: readonly VersionRow[]) => this.#remove(row, versions, when);
      const history = { id: fileId, revision: item.revision, remove, ...fileHistory(this.deps.kv, row) };
      return (await this.#batches.prune(history, rule, options))?.map((version) => fileInfo(row, version));
    });
    if (!options.isDryRun) this.#release(pruned.map(({ manifest }) => manifest));
    return pruned;
  }

  /**
   * Returns the new revision, or undefined after a conflict. `versions` must exclude the latest. A version that was added
   * since `scanned` is no conflict: it cannot make a rule keep an older one, and would starve the prune of a busy file.
   */
  async #remove(scanned: FileRow, versions: readonly VersionRow[], when?: Condition): Promise<number | undefined> {
    const { fileId, name } = scanned;
    const { item, row } = await this.#readById(fileId);
    when?.(fileInfo(row, row.latest));
    const hasOnlyGrown = row.versions - scanned.versions === lastNumberOf(row) - lastNumberOf(scanned);
    if (!hasOnlyGrown || row.name !== name || row.moved?.at !== scanned.moved?.at) return undefined;
    return this.#commitRemoval({ item, row }, versions);
  }

  /** Like `#remove`. `row` must have the version that will be the latest. */
  async #commitRemoval({ item, row }: FoundFile, versions: readonly VersionRow[]): Promise<number | undefined> {
    const { fileId, name } = row;
    const counts = await readCounts(this.deps.kv, fileId);
    const sumOf = (field: 'chunkCount' | 'bytes') => versions.reduce((sum, { manifest }) => sum + manifest[field], 0);
    const [chunks, bytes] = [sumOf('chunkCount'), sumOf('bytes')];
    const less = { files: 0, versions: -versions.length, chunks: -chunks, bytes: -bytes };
    const left = sumCounts(counts.counts, less);
    if (hasNegativeCount(left)) return undefined;
    const after = { versions: row.versions - versions.length, chunks: row.chunks - chunks, bytes: row.bytes - bytes };
    const { succeeded, revision } = await this.deps.kv.txn({
      compares: [unchanged(item.key, item), unchanged(counts.key, counts.item)],
      success: [
        ...putsOfFile({ ...row, ...after }),
        { kind: 'put', key: counts.key, value: encodeCounts(left) },
        ...versions.map(({ version }) => {
          return { kind: 'delete', range: { start: fileKeys.version(fileId, version) } } as const;
        }),
      ],
    });
    if (succeeded) this.#rules.onFreed?.(name, bytes + rowCost(0, versions.length));
    return succeeded ? revision : undefined;
  }

  /** See `NamedFiles.deleteVersion`. */
  deleteVersion(name: string, number: number, when?: Condition): Promise<void> {
    return this.#versionDeletes.hold(name, () => this.#deleteVersion(name, number, when));
  }

  async #deleteVersion(name: string, number: number, when: Condition | undefined): Promise<void> {
    const { kv, clock } = this.deps;
    const alone = await this.#adder.change(async () => {
      const found = await this.#read(fileKeys.byName(name));
      if (found === undefined) throw nameNotFound(name);
      let { row } = found;
      const version = await this.#version(row, number);
      when?.(fileInfo(row, version));
      if (row.versions === 1) return found;
      if (version === row.latest) {
        const { value: previous } = await newestFirst(kv, row, number - 1).next();
        if (previous === undefined) return undefined;
        const at = nextNameTime(agreedTime(clock).now, timesOfFile(fileInfo(row, version)));
        const latest = { ...previous, hash: undefined };
        // A running prune may have chosen `previous`. That of 0.11.0 notices the change only by this time.
        const moved = { version: row.moved?.version ?? 0, at: (row.moved?.at ?? 0) + 1 };
        row = { ...row, latest, moved, lastNumber: lastNumberOf(row), renamed: { version: latest.version, at } };
      }
      if ((await this.#commitRemoval({ ...found, row }, [version])) === undefined) return undefined;
      this.#release([version.manifest.root]);
      return false;
    });
    // The file goes with its only version, unless it has got another meanwhile.
    if (alone && !(await this.#deleteUnchanged(alone, { purges: true }))) await this.#deleteVersion(name, number, when);
  }

  /** Returns false, and deletes nothing, if the file is gone or has another name or latest version by now. */
  #deleteUnchanged(found: FoundFile, { purges }: DeleteOptions): Promise<boolean> {
    const { fileId, name, latest } = found.row;
    const when: Condition = (current) => {
      if (current?.name !== name || current.version !== latest.version) throw fileNotFound(fileId);
    };
    return this.#remover.delete(fileId, { when, purges }, found).then(
      () => true,
      (error: unknown) => (errorCode(error) === 'not_found' ? false : Promise.reject(error)),
    );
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

  async #version(row: FileRow, version: number): Promise<VersionRow> {
    const found = await findVersionRow(this.deps.kv, row, version);
    if (found === undefined) throw notFound(`${row.fileId} has no version ${version}`, row.fileId, version);
    return found;
  }
}

function isFileId(text: string): boolean {
  return /^f_[0-9a-f]{12,64}$/.test(text);
}

function notFound(message: string, fileId: string, version?: number): CairnError {
  return new CairnError('not_found', message, { subject: { kind: 'file', id: fileId, version } });
}

function infoOf({ value }: KeyValue): FileInfo {
  const row = decodeFileRow(value);
  return fileInfo(row, row.latest);
}
