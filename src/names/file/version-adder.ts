// Commits file versions, using optimistic concurrency and group commit. A version is committed only if all its blobs
// are durable and still present. If one was deleted after it was written, the upload fails.
//
// Versions that arrive during a commit are batched into a few transactions, but succeed or fail individually. A batch
// reads the local state, and so takes no Raft read round. A version that this state would refuse or skip is committed
// alone, from linearizable reads, as are those of a batch that keeps conflicting. Later batches wait for those only when
// they are about to starve.

import { isDeepStrictEqual } from 'node:util';
import { Batcher, type Queued } from '../../base/async/batcher.js';
import { NameLocks } from '../../base/async/name-locks.js';
import { agreedTime, type Clock, nextTurn } from '../../base/clock.js';
import { hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { nameTimeOfNew } from '../../base/names/name-time.js';
import { nextVersionTime } from '../../base/names/version-history.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { localState, readChecked, untilCommitted } from '../../meta/commit-retry.js';
import type { KeyValue, KvStore, ReadOptions } from '../../meta/kv.js';
import type { RootWriter } from '../../store/gc/deletion-epoch.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { decodeUsedNumber, deletedKeys } from './deleted-rows.js';
import { type FileInfo, timesOfFile } from './file-info.js';
import { countsRowOf, type FileRow, fileInfo, fileKeys, lastNumberOf, type VersionRow } from './file-rows.js';
import { refuseMissingChunks } from './missing-chunks.js';
import { type AddedVersion, type ExtraTxn, type FoundFile, foundFile, putVersions } from './put-versions.js';
import { findRetried, type KeyedUpload, retriedVersion, withUpload } from './retried-uploads.js';
import type { VersionAttributes } from './version-attributes.js';

/** Versions added per transaction, each to a different file. Each uses up to four of `kvOperationsCountMax`. */
const versionsPerTxnCountMax = 32;
/** Versions in all concurrent transactions. */
const versionsInFlightCountMax = 512;
const batchAttemptsCountMax = 3;

export interface VersionAdderDeps {
  readonly store: Pick<BlobStore, 'open' | 'stat' | 'write'>;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
}

export interface NewVersion extends KeyedUpload {
  readonly name: string;
  readonly manifest: Manifest;
  readonly attributes: VersionAttributes;
  /** Starts a grace period; see `surplusVersions`. */
  readonly isRestored?: boolean | undefined;
  /** What to do if the name is taken: add a version, or fail with `already_exists`. */
  readonly ifExists: 'version' | 'fail';
  readonly when?: Condition | undefined;
  readonly extra?: ExtraTxn | undefined;
  /**
   * `Retention.deletedCount` from before the first chunk was written or found, if known. While the counter is
   * unchanged, no chunk can have been deleted, and the check for missing chunks is skipped.
   */
  readonly deletedCount?: number | undefined;
  /** Adds no version if the latest is newer than this one and has the same manifest, unless this one names another type or other headers. */
  readonly skipsIfEqualAfter?: number | undefined;
}

/**
 * A precondition, called with the current file (undefined if there is none). If it throws, nothing is changed. If the
 * file changes before the commit, it is called again.
 */
export type Condition = (current: FileInfo | undefined) => void;

/** What is known of a version before its bytes arrive. */
export type PlannedVersion = Pick<NewVersion, 'name' | 'ifExists' | 'when' | 'idempotencyKey'>;

type Waiting = Queued<NewVersion, FileInfo>;

export class VersionAdder {
  readonly #batcher = new Batcher({
    select: distinctNames,
    run: (batch) => this.#addBatch(batch),
    // Versions that arrive in the same turn of the event loop share the first transaction.
    schedule: nextTurn,
  });
  /** Serializes this process's uploads to one name, so that they do not force each other to retry. */
  readonly #names = new NameLocks();
  /** The same for counter shards, on which uploads to different names can conflict. */
  readonly #countsRows = new NameLocks();
  /** Resolves when all starving changes have finished. New batches wait for it. */
  #starving: Promise<unknown> = Promise.resolve();

  constructor(private readonly deps: VersionAdderDeps) {}

  /** Creates a file, or a new version if the name exists. Throws `conflict` if one of its blobs was deleted. */
  async add(added: NewVersion): Promise<FileInfo> {
    // Checking the blobs of a large file can be slow, and must not delay a batch.
    const isLarge = added.manifest.chunkCount > protocolLimits.manifestRowsCountMax;
    if (isLarge || added.extra !== undefined) return this.#addAlone(added);
    // Rewrite under-replicated blobs now, so that the batch's own check does not have to wait for that.
    const { deletedCount } = this.deps.retention;
    await this.#refuseMissing(added);
    return this.#batcher.add({ ...added, deletedCount });
  }

  /** Fails early if `add` would fail now, before the client uploads anything. */
  async checkNew(added: PlannedVersion): Promise<void> {
    if (added.ifExists === 'fail' || added.when !== undefined) {
      await readChecked(
        (options) => this.#read(added, options),
        (found) => this.#check(added, found),
      );
    }
  }

  async #addBatch(batch: readonly Waiting[]): Promise<void> {
    await this.#starving;
    const transactions: Promise<void>[] = [];
    // The new files of one transaction share a counter shard, and each transaction uses a different one.
    let countsRow = this.deps.random.bytes(1)[0]!;
    for (let at = 0; at < batch.length; at += versionsPerTxnCountMax) {
      const idStart = Uint8Array.of(countsRow++).toHex();
      transactions.push(this.#addInOneTxn(batch.slice(at, at + versionsPerTxnCountMax), idStart, at === 0));
    }
    await Promise.all(transactions);
  }

  /** `waiting` must fit into one transaction. `idStart` is the id prefix of new files. Never rejects. */
  async #addInOneTxn(waiting: readonly Waiting[], idStart: string, isFirst: boolean): Promise<void> {
    /** The versions that are neither committed nor rejected yet. */
    const open = new Set(waiting);
    const refuse = (one: Waiting, error: unknown) => {
      open.delete(one);
      one.reject(error);
    };
    const checkBlobs = async () => {
      await Promise.all([...open].map((one) => this.#refuseMissing(one.request).catch((error) => refuse(one, error))));
    };
    const addAlone = (one: Waiting) => {
      open.delete(one);
      this.#addAlone(one.request).then(one.resolve, one.reject);
    };
    const attempt = async (writer: RootWriter, options: ReadOptions | undefined) => {
      const read = [...open];
      const files = await Promise.all(read.map(({ request }) => this.#read(request, options)));
      // Few names have deleted files, so the first attempt leaves that to the conditions of its transaction.
      const used = options
        ? []
        : await Promise.all(read.map(({ request }, at) => this.#usedNumber(request, files[at])));
      const versions: AddedVersion[] = [];
      for (const [at, one] of read.entries()) {
        if (isPlain(one.request, files[at])) versions.push(this.#versionOf(one.request, files[at], used[at], idStart));
        else addAlone(one);
      }
      if (versions.length === 0) return;
      // Existing files span many counter shards, so their transactions take turns, and each must see those before it.
      const takesTurns = versions.some(({ before }) => before);
      const put = () => putVersions(this.deps.kv, writer, versions, takesTurns && !isFirst ? undefined : options);
      if (!(await (takesTurns ? this.#countsRows.hold('', put) : put()))) return;
      for (const [at, { resolve }] of [...open].entries())
        resolve(fileInfo(versions[at]!.row, versions[at]!.row.latest));
      open.clear();
    };
    const add = async (writer: RootWriter) => {
      for (let tries = 0; tries < batchAttemptsCountMax && open.size > 0; tries++)
        await attempt(writer, tries === 0 ? localState : undefined);
    };
    try {
      await this.deps.retention.commitRoot(checkBlobs, add);
      for (const one of open) addAlone(one);
    } catch (error) {
      for (const { reject } of open) reject(error);
    }
  }

  #addAlone(added: NewVersion): Promise<FileInfo> {
    const add = (writer: RootWriter) =>
      this.change(async () => {
        const found = await this.#read(added);
        const earlier = await this.#check(added, found);
        if (earlier !== undefined) return earlier;
        if (found !== undefined && isSkipped(added, found)) return fileInfo(found.row, found.row.latest);
        const version = this.#versionOf(added, found, await this.#usedNumber(added, found), this.#randomHex(1));
        const { row } = version;
        const put = () => putVersions(this.deps.kv, writer, [version]);
        const succeeded = await this.#countsRows.hold(countsRowOf(row.fileId), put);
        if (succeeded) return fileInfo(row, row.latest);
        await added.extra?.check();
        return undefined;
      });
    return this.deps.retention.commitRoot(
      () => this.#refuseMissing(added),
      (writer) => this.#names.hold(added.name, () => add(writer)),
    );
  }

  /** Wraps `untilCommitted` for every file change. From the fifth attempt on, new batches wait for this change. */
  change<T>(attempt: () => Promise<T | undefined>): Promise<T> {
    let tries = 0;
    const changing: Promise<T> = untilCommitted(this.deps, () => {
      tries += 1;
      if (tries === 5) this.#starving = Promise.allSettled([this.#starving, changing]);
      return attempt();
    });
    return changing;
  }

  async #refuseMissing({ deletedCount, manifest }: NewVersion): Promise<void> {
    const { store, retention } = this.deps;
    if (deletedCount !== retention.deletedCount) await refuseMissingChunks(store, manifest);
  }

  async #read({ name }: PlannedVersion, options?: ReadOptions): Promise<FoundFile | undefined> {
    return foundFile(await this.deps.kv.get(fileKeys.byName(name), options));
  }

  async #usedNumber({ name }: PlannedVersion, found: FoundFile | undefined): Promise<KeyValue | undefined> {
    return found ? undefined : this.deps.kv.get(deletedKeys.numberOf(name));
  }

  /** Returns the version that an earlier attempt has added. Otherwise checks the preconditions. */
  async #check(added: PlannedVersion, found: FoundFile | undefined): Promise<FileInfo | undefined> {
    const earlier = await findRetried(this.deps.kv, found?.row, added);
    if (earlier === undefined) refuseTaken(added, found);
    return earlier;
  }

  /** `idStart` is the id prefix if the file is new. */
  #versionOf(
    added: NewVersion,
    before: FoundFile | undefined,
    usedNumber: KeyValue | undefined,
    idStart: string,
  ): AddedVersion {
    const { clock } = this.deps;
    const { extra } = added;
    if (before !== undefined) return { before, row: nextVersion(clock, before.row, added), extra };
    const { name, manifest, attributes, isRestored } = added;
    const now = agreedTime(clock).now;
    const version = decodeUsedNumber(usedNumber).version + 1;
    const latest: VersionRow = { version, manifest, attributes, isRestored, storedAt: now };
    const row: FileRow = {
      fileId: `f_${idStart}${this.#randomHex(7)}`,
      name,
      createdAt: now,
      latest,
      versions: 1,
      chunks: manifest.chunkCount,
      bytes: manifest.bytes,
      uploads: withUpload(undefined, added, version),
      firstNumber: usedNumber && version,
    };
    return { before, usedNumber, row, extra };
  }

  #randomHex(bytes: number): string {
    return this.deps.random.bytes(bytes).toHex();
  }
}

/** Selects the first queued version of each name, in arrival order. */
function distinctNames(queue: readonly Waiting[]): Waiting[] {
  const byName = new Map<string, Waiting>();
  for (const waiting of queue) {
    if (byName.size === versionsInFlightCountMax) break;
    if (!byName.has(waiting.request.name)) byName.set(waiting.request.name, waiting);
  }
  return [...byName.values()];
}

/** Whether the upload simply adds a version: it is neither a retry, nor skipped, nor refused. */
function isPlain(added: NewVersion, found: FoundFile | undefined): boolean {
  if (found && (retriedVersion(found.row, added) !== undefined || isSkipped(added, found))) return false;
  try {
    refuseTaken(added, found);
    return true;
  } catch {
    return false;
  }
}

function isSkipped(
  { skipsIfEqualAfter = Infinity, manifest, attributes: { contentType, s3Headers } }: NewVersion,
  { row: { latest } }: FoundFile,
): boolean {
  if ((contentType ?? s3Headers) !== undefined && contentType !== latest.attributes.contentType) return false;
  if (s3Headers !== undefined && !isDeepStrictEqual(s3Headers, latest.attributes.s3Headers)) return false;
  return latest.version > skipsIfEqualAfter && hashesEqual(latest.manifest.root, manifest.root);
}

/** Throws if `ifExists` or `when` rejects the existing file, or its absence. */
function refuseTaken({ ifExists, when }: Pick<NewVersion, 'ifExists' | 'when'>, found: FoundFile | undefined): void {
  if (found !== undefined && ifExists === 'fail') throw fileExists(found.row.fileId);
  when?.(found && fileInfo(found.row, found.row.latest));
}

function fileExists(id: string): CairnError {
  return new CairnError('already_exists', 'a file of that name exists', { subject: { kind: 'file', id } });
}

export function nextVersion(
  clock: Pick<Clock, 'now' | 'agreed'>,
  row: FileRow,
  added: Pick<NewVersion, 'manifest' | 'attributes' | 'isRestored' | 'idempotencyKey'>,
): FileRow {
  const { manifest, attributes, isRestored } = added;
  const storedAt = nextVersionTime(agreedTime(clock).now, row.latest.storedAt);
  const namedAt = nameTimeOfNew(storedAt, timesOfFile(fileInfo(row, row.latest)));
  const latest: VersionRow = { version: lastNumberOf(row) + 1, manifest, attributes, isRestored, storedAt, namedAt };
  const chunks = row.chunks + manifest.chunkCount;
  const uploads = withUpload(row.uploads, added, latest.version);
  return { ...row, latest, versions: row.versions + 1, chunks, bytes: row.bytes + manifest.bytes, uploads };
}
