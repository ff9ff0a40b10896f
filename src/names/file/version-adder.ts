// Adds versions to files, on condition that each file still is as it was read. If another change came first, it is read again.
// A version is added only if all its blobs are durable and still there. If one was deleted since it was written, the upload fails.
//
// Versions that come while others are being added wait, and then go into few transactions, each of which costs little more than one
// for a single version would. Each version has an answer of its own. Most names are new, so such a transaction is made without a look
// at them. Where one is taken, it tells by which file, and is made again. Where that meets a change by somebody else, the versions are
// added one by one. The next ones do not wait for that, unless they would outrun one of these again and again.

import { Batcher, type Queued } from '../../base/async/batcher.js';
import { NameLocks } from '../../base/async/name-locks.js';
import type { BlobStore } from '../../base/blob-store.js';
import { type Clock, nextTurn } from '../../base/clock.js';
import { hashesEqual, toHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { nextVersionTime } from '../../base/keep-rule.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import type { KvStore } from '../../meta/kv.js';
import type { RootWriter } from '../../store/gc/deletion-epoch.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { FileInfo } from './file-info.js';
import { countsRowOf, type FileRow, fileInfo, fileKeys, type VersionRow } from './file-rows.js';
import { refuseMissingChunks } from './missing-chunks.js';
import { type AddedVersion, type Beside, type FoundFile, foundFile, putVersions } from './put-versions.js';

export interface VersionAdderDeps {
  readonly store: Pick<BlobStore, 'open' | 'stat' | 'write'>;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
}

export interface NewVersion {
  readonly name: string;
  readonly manifest: Manifest;
  readonly contentType: string | undefined;
  /** What to do if the name is taken: add a version, or fail with `already_exists`. */
  readonly ifExists: 'version' | 'fail';
  readonly when?: Condition | undefined;
  readonly beside?: Beside | undefined;
  /**
   * The `deletedCount` of the retention before the first chunk was written or found in the
   * store. If it has not changed since, no chunk can be gone. Absent if it is not known.
   */
  readonly deletedCount?: number | undefined;
  /** Adds no version if the latest has the same bytes. */
  readonly keepsEqual?: true | undefined;
}

/**
 * Called before a change, with the current file, or undefined if there is none. If it throws, nothing
 * is changed. The change is made only to the same state of the file; otherwise this is called again.
 */
export type Condition = (current: FileInfo | undefined) => void;

type Waiting = Queued<NewVersion, FileInfo>;

export class VersionAdder {
  readonly #deps: VersionAdderDeps;
  readonly #batcher = new Batcher({
    select: distinctNames,
    run: (batch) => this.#addBatch(batch),
    // Versions that arrive in the same turn of the event loop share the first transaction.
    schedule: nextTurn,
  });
  /** Uploads of this process to the same name go one after the other, so that they do not force each other to read again. */
  readonly #names = new NameLocks();
  /** The same for rows of counts, at which uploads to different names may meet. */
  readonly #countsRows = new NameLocks();
  /** Resolves when changes have been made that others had outrun. Before that, nothing more is added together. */
  #outrun: Promise<unknown> = Promise.resolve();

  constructor(deps: VersionAdderDeps) {
    this.#deps = deps;
  }

  /** Makes a file, or a new version of the file that has the name. Throws `conflict` if one of its blobs was deleted meanwhile. */
  async add(added: NewVersion): Promise<FileInfo> {
    // To look for the blobs of a large file may take long, and nobody else should wait for that.
    const isLarge = added.manifest.chunkCount > limits.manifestRowsCountMax;
    // And what depends on the file that has the name must know that file.
    const needsFile = added.when !== undefined || added.beside !== undefined || added.keepsEqual;
    if (isLarge || needsFile) return this.#addAlone(added);
    // Nor for blobs that have to be copied again. Later looks find them.
    const { deletedCount } = this.#deps.retention;
    await this.#refuseMissing(added);
    return this.#batcher.add({ ...added, deletedCount });
  }

  /** Fails if `add` would fail now, so that no client sends bytes in vain. */
  async checkNew(added: Pick<NewVersion, 'name' | 'ifExists' | 'when'>): Promise<void> {
    if (added.ifExists === 'fail' || added.when !== undefined) await this.#find(added);
  }

  async #addBatch(batch: readonly Waiting[]): Promise<void> {
    await this.#outrun;
    const transactions: Promise<void>[] = [];
    // The new files of one transaction share a row of counts, and each transaction uses a different row.
    let countsRow = this.#deps.random.bytes(1)[0]!;
    for (let at = 0; at < batch.length; at += limits.versionsPerTxnCountMax) {
      const idStart = toHex(Uint8Array.of(countsRow++));
      transactions.push(this.#addTogether(batch.slice(at, at + limits.versionsPerTxnCountMax), idStart));
    }
    await Promise.all(transactions);
  }

  /** As many as fit into a transaction. `idStart` begins the ids of new files. Never rejects. */
  async #addTogether(waiting: readonly Waiting[], idStart: string): Promise<void> {
    /** Those that are neither added nor refused. */
    const open = new Set(waiting);
    const refuse = (one: Waiting, error: unknown) => {
      open.delete(one);
      one.reject(error);
    };
    const look = async () => {
      await Promise.all([...open].map((one) => this.#refuseMissing(one.request).catch((error) => refuse(one, error))));
    };
    const add = async (writer: RootWriter) => {
      const files = new Map<Waiting, FoundFile | undefined>();
      for (let tries = 0; tries < 2; tries++) {
        for (const one of open) {
          try {
            refuseTaken(one.request, files.get(one));
          } catch (error) {
            refuse(one, error);
          }
        }
        const some = [...open];
        if (some.length === 0) return;
        const versions = some.map((one) => this.#versionOf(one.request, files.get(one), idStart));
        const put = () => putVersions(this.#deps.kv, writer, versions);
        // Files that exist are counted in many rows, at which groups would meet.
        const { succeeded, found } = await (tries === 0 ? put() : this.#countsRows.hold('', put));
        if (succeeded) {
          open.clear();
          for (const [at, { row }] of versions.entries()) some[at]!.resolve(fileInfo(row, row.latest));
          return;
        }
        for (const [at, one] of some.entries()) files.set(one, found[at]);
      }
    };
    try {
      await this.#deps.retention.commitRoot(look, add);
      for (const { request, resolve, reject } of open) this.#addAlone(request).then(resolve, reject);
    } catch (error) {
      for (const { reject } of open) reject(error);
    }
  }

  #addAlone(added: NewVersion): Promise<FileInfo> {
    const add = (writer: RootWriter) =>
      this.change(async () => {
        const found = await this.#find(added);
        if (
          found !== undefined &&
          added.keepsEqual &&
          hashesEqual(found.row.latest.manifest.root, added.manifest.root)
        ) {
          return fileInfo(found.row, found.row.latest);
        }
        const version = this.#versionOf(added, found, this.#randomHex(1));
        const { row } = version;
        const put = () => putVersions(this.#deps.kv, writer, [version]);
        const { succeeded } = await this.#countsRows.hold(countsRowOf(row.fileId), put);
        if (succeeded) return fileInfo(row, row.latest);
        await added.beside?.check();
        return undefined;
      });
    return this.#deps.retention.commitRoot(
      () => this.#refuseMissing(added),
      (writer) => this.#names.hold(added.name, () => add(writer)),
    );
  }

  /** As `untilCommitted`, for every change of a file. When others have outrun it a few times, those that are added together wait. */
  change<T>(attempt: () => Promise<T | undefined>): Promise<T> {
    let tries = 0;
    const changing: Promise<T> = untilCommitted(this.#deps, () => {
      tries += 1;
      if (tries === 5) this.#outrun = Promise.allSettled([this.#outrun, changing]);
      return attempt();
    });
    return changing;
  }

  async #refuseMissing({ deletedCount, manifest }: NewVersion): Promise<void> {
    const { store, retention } = this.#deps;
    if (deletedCount !== retention.deletedCount) await refuseMissingChunks(store, manifest);
  }

  /** The file that has the name. */
  async #find(added: Pick<NewVersion, 'name' | 'ifExists' | 'when'>): Promise<FoundFile | undefined> {
    const found = foundFile(await this.#deps.kv.get(fileKeys.byName(added.name)));
    refuseTaken(added, found);
    return found;
  }

  /** `idStart` begins the id if the file is new. */
  #versionOf(added: NewVersion, before: FoundFile | undefined, idStart: string): AddedVersion {
    const { clock } = this.#deps;
    const { beside } = added;
    if (before !== undefined) return { before, row: nextVersion(clock, before.row, added), beside };
    const { name, manifest, contentType } = added;
    const now = clock.now();
    const latest: VersionRow = { version: 1, manifest, contentType, storedAt: now };
    const row: FileRow = {
      fileId: `f_${idStart}${this.#randomHex(7)}`,
      name,
      createdAt: now,
      latest,
      versions: 1,
      chunks: manifest.chunkCount,
      bytes: manifest.bytes,
    };
    return { before, row, beside };
  }

  #randomHex(bytes: number): string {
    return toHex(this.#deps.random.bytes(bytes));
  }
}

/** The first waiting version of each name, in the order of the calls. */
function distinctNames(queue: readonly Waiting[]): Waiting[] {
  const byName = new Map<string, Waiting>();
  for (const waiting of queue) {
    if (byName.size === limits.versionsInFlightCountMax) break;
    if (!byName.has(waiting.request.name)) byName.set(waiting.request.name, waiting);
  }
  return [...byName.values()];
}

/** Throws if this file must not have the name, or none. */
function refuseTaken({ ifExists, when }: Pick<NewVersion, 'ifExists' | 'when'>, found: FoundFile | undefined): void {
  if (found !== undefined && ifExists === 'fail') {
    const subject = { kind: 'file', id: found.row.fileId } as const;
    throw new CairnError('already_exists', 'a file of that name exists', { subject });
  }
  when?.(found && fileInfo(found.row, found.row.latest));
}

/** The file with one more version. */
export function nextVersion(
  clock: Pick<Clock, 'now'>,
  row: FileRow,
  { manifest, contentType }: Pick<NewVersion, 'manifest' | 'contentType'>,
): FileRow {
  const storedAt = nextVersionTime(clock.now(), row.latest.storedAt);
  const latest: VersionRow = { version: row.latest.version + 1, manifest, contentType, storedAt };
  const chunks = row.chunks + manifest.chunkCount;
  return { ...row, latest, versions: row.versions + 1, chunks, bytes: row.bytes + manifest.bytes };
}
