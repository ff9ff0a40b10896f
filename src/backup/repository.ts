// A backup repository: a dedicated store in which each snapshot is a version of one named tree. Only one process may
// use a repository at a time.

import { yieldTurn } from '../base/async/interruptible.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, emptyDigest, formatHash } from '../base/digest.js';
import { CairnError, errorCode, withMessage } from '../base/errors.js';
import { fileLimits } from '../base/limits/file.js';
import { gcLimits } from '../base/limits/gc.js';
import { storeLimits } from '../base/limits/store.js';
import type { KeepRule } from '../base/names/keep-rule.js';
import { noWriteRules } from '../base/names/namespace.js';
import type { PruneOptions } from '../base/names/prune-batches.js';
import type { Random } from '../base/random.js';
import type { BlobStore, ListOptions } from '../base/store/blob-store.js';
import { nodesOf } from '../format/tree/node-source.js';
import { decodeNode } from '../format/tree/tree-node.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { type NamedTree, treeNameKeys } from '../names/tree/tree-name-rows.js';
import { TreeNames } from '../names/tree/tree-names.js';
import { type OfflineSavings, soleWriterRetention } from '../savings/offline-savings.js';
import type { CopyProgress } from '../store/copy/copy-blobs.js';
import { type CopySource, sourceOver } from '../store/copy/copy-source.js';
import type { CopyTarget } from '../store/copy/copy-target.js';
import type { StoredForms } from '../store/copy/stored-forms.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { describeRoot, type Root } from '../store/gc/root.js';
import { summarizeNames } from './left-out.js';
import { describeIncomplete, findIncomplete, findReachable } from './reachable-set.js';
import {
  backupName,
  decodeOwner,
  encodeOwner,
  newerKey,
  type Owner,
  ownerAfter,
  ownerKey,
  unfinishedKey,
} from './repository-rows.js';
import { nextShare, shareBytes } from './scrub-share.js';
import { addingTo, allBlobs, BackupSnapshot, clusterOf, orMissing } from './snapshot.js';
import { verifyBlobs } from './verify-blobs.js';

export const newRepositoryAdvice =
  'back up to a new repository, and keep this one for as long as you need its snapshots';

export interface RepositoryStore {
  readonly store: BlobStore;
  readonly kv: KvStore;
  /** Absent if the store has only plain blobs. */
  readonly forms?: StoredForms;
  /** Also absent if the store is read-only. */
  readonly savings?: OfflineSavings | undefined;
  /** Lists the blobs known to be damaged, which `store.list` omits. Absent if the store does not record damage. */
  listDamaged?(options: ListOptions): Promise<Digest[]>;
  /** Reads cost money, so only `check` reads old blobs. */
  readonly isRemote?: true;
  /** The store was created as a repository, so all its blobs belong to backups, possibly interrupted ones. */
  readonly isForBackups?: true;
  /** Present while the metadata may lack snapshots, so that no blob counts as unreferenced. Ends that state for later runs. */
  trust?(): Promise<void>;
  /** Updates the copy of the snapshots' rows outside the metadata, as `close` does too. */
  saveList?(): Promise<void>;
  /** Reclaims the space of deleted blobs. */
  compact(): Promise<void>;
  close(): Promise<void>;
}

export interface BackupRepositoryDeps extends RepositoryStore {
  readonly clock: Clock;
  readonly random: Random;
  readonly kinds: DataKinds;
}

export class BackupRepository {
  readonly store: BlobStore;
  readonly source: CopySource;
  readonly target: CopyTarget;
  readonly #names: TreeNames;
  /** An earlier run was interrupted and may have left blobs that no snapshot references. */
  #hasOrphans = false;

  private constructor(private readonly deps: BackupRepositoryDeps) {
    this.store = deps.store;
    this.source = sourceOver(deps.store, deps.forms);
    this.target = deps.savings?.target ?? deps.store;
    const retention = soleWriterRetention(deps.kv);
    this.#names = new TreeNames({ ...deps, retention, rules: noWriteRules });
  }

  /** Throws `failed_precondition` if the store holds other data than backups. Closes `deps` on any failure. */
  static async open(deps: BackupRepositoryDeps): Promise<BackupRepository> {
    try {
      const isKnown = deps.isForBackups || (await deps.kv.get(ownerKey)) !== undefined;
      if (!isKnown && (await deps.store.usage()).blobs > 0) {
        throw new CairnError(
          'failed_precondition',
          'it contains blobs but is not a backup repository: choose another location',
        );
      }
      return new BackupRepository(deps);
    } catch (error) {
      await deps.close();
      throw error;
    }
  }

  /** See `RepositoryStore`. The caller must not prune such a repository. */
  get isDistrusted(): boolean {
    return this.deps.trust !== undefined;
  }

  /** See `trustMetadata`, which checks first. */
  async trust(): Promise<void> {
    await this.deps.trust?.();
  }

  /** The id of the cluster whose backups it holds. */
  async owner(): Promise<string | undefined> {
    return (await this.#owner())?.cluster;
  }

  async #owner(): Promise<Owner | undefined> {
    const found = await this.deps.kv.get(ownerKey);
    return found && decodeOwner(found.value);
  }

  /**
   * Binds the repository to `cluster`. Throws `failed_precondition` if it is bound to another one, unless that is
   * `predecessor`, or `cluster` is a former owner that `takesBack` the repository.
   */
  async belongTo(cluster: string, predecessor?: string, takesBack = false): Promise<void> {
    const owner = await this.#owner();
    if (owner?.cluster === cluster) return;
    const put = (next: Owner) =>
      this.deps.kv.txn({ success: [{ kind: 'put', key: ownerKey, value: encodeOwner(next) }] });
    if (owner === undefined) return void (await put({ cluster }));
    const { former = [], isTakenBack } = owner;
    const succeeds = owner.cluster === predecessor && !(isTakenBack && former.includes(cluster));
    if (!succeeds) {
      const wasOwner = former.includes(cluster) || (await this.#hasSnapshotOf(cluster));
      const remedy = wasOwner
        ? 'that server has taken it over. If it should not have, as in a drill, back up once with --take-back'
        : 'choose another repository';
      if (!(wasOwner && takesBack))
        throw new CairnError(
          'failed_precondition',
          `the repository holds the backups of ${owner.cluster}, not of ${cluster}: ${remedy}`,
        );
    }
    await put({ ...ownerAfter(owner, cluster), isTakenBack: succeeds ? undefined : true });
  }

  /** A row may lack the former owners. */
  async #hasSnapshotOf(cluster: string): Promise<boolean> {
    for await (const snapshot of this.list()) if ((await clusterOf(this.store, snapshot)) === cluster) return true;
    return false;
  }

  /** The cluster of the newest snapshot, if the repository has changed hands since it was taken. */
  async previousOwner(): Promise<string | undefined> {
    const { value: newest } = await this.list().next();
    const owner = await this.#owner();
    const cluster = newest && ((await clusterOf(this.store, newest)) ?? owner?.former?.at(-1));
    return cluster === owner?.cluster ? undefined : cluster;
  }

  /** The number of a snapshot with data that later snapshots lack, because the server was rolled back. */
  async newerBackup(): Promise<number | undefined> {
    const row = await this.deps.kv.get(newerKey);
    return row && Number(Buffer.from(row.value).toString());
  }

  /** Pass undefined to clear the mark. */
  async markNewer(version: number | undefined): Promise<void> {
    const operation =
      version === undefined
        ? ({ kind: 'delete', range: { start: newerKey } } as const)
        : ({ kind: 'put', key: newerKey, value: textKey(String(version)) } as const);
    await this.deps.kv.txn({ success: [operation] });
  }

  /** Call before copying blobs. */
  async begin(): Promise<void> {
    const { kv } = this.deps;
    this.#hasOrphans = (await kv.get(unfinishedKey)) !== undefined;
    if (!this.#hasOrphans) await kv.txn({ success: [{ kind: 'put', key: unfinishedKey, value: new Uint8Array(0) }] });
    await this.deps.saveList?.();
  }

  /** Call after adding the snapshot and pruning. Deletes the orphans of interrupted runs. */
  async finish(): Promise<void> {
    if (this.#hasOrphans) await this.deleteOrphans();
    // The objects that packing has just replaced would otherwise stay until the next backup.
    else if (this.deps.isRemote) await this.deps.compact();
    await this.deps.kv.txn({ success: [{ kind: 'delete', range: { start: unfinishedKey } }] });
  }

  /** Deletes unreachable blobs and returns their count. Deletes none while a snapshot's references are unreadable. */
  deleteOrphans(): Promise<number> {
    return this.#collect().catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return 0;
    });
  }

  /** Scrubs the next share of a local repository. Returns all damaged blobs, including those already known. */
  async verifySome(signal: AbortSignal): Promise<Digest[]> {
    const { store, kv, clock, isRemote, savings } = this.deps;
    const known = await this.#knownDamaged();
    if (isRemote) return known;
    const { value: newest } = await this.list().next();
    const bytes = shareBytes((await store.usage()).bytes, clock.now() - (newest?.storedAt ?? 0));
    // Chunks are verified by themselves.
    const share = nextShare(store, kv, bytes, (hash) => savings?.isChunked(hash) === true);
    return [...known, ...(await verifyBlobs({ store, savings, signal }, share))];
  }

  /** Checks that no chunk, and no file of a local repository, is missing. Returns all damaged blobs, also known ones. */
  async verifyFiles(signal: AbortSignal): Promise<Digest[]> {
    const unreadable = await this.#withoutFile(allBlobs(this.store), signal);
    await this.deps.savings?.check(signal, (blob) => unreadable.push(blob));
    return [...(await this.#knownDamaged()), ...unreadable];
  }

  /** Returns the blobs known to be damaged, after applying the damage and the repair of chunks to their blobs. */
  async recheckDamaged(signal: AbortSignal): Promise<Digest[]> {
    if ((await this.#knownDamaged()).length === 0) return [];
    // `verifyFiles` reports disk errors.
    await this.deps.savings?.check(signal, () => {});
    return this.#knownDamaged();
  }

  /** See `OfflineSavings.convertLike`. Returns the blobs that the disk has failed to read. */
  async convertLike({ forms }: CopySource, wanted: Pick<HashSet, 'has'>, signal: AbortSignal): Promise<Digest[]> {
    const skipped: Digest[] = [];
    if (forms !== undefined) await this.deps.savings?.convertLike(forms, wanted, signal, (blob) => skipped.push(blob));
    return this.verify(skipped, signal);
  }

  /** See `verifyBlobs`. With `whole`, it hashes each chunked blob too. */
  verify(
    blobs: AsyncIterable<Digest> | Iterable<Digest>,
    signal: AbortSignal,
    { whole, progress }: { readonly whole?: boolean | undefined; readonly progress?: CopyProgress } = {},
  ): Promise<Digest[]> {
    const { store, savings, forms } = this.deps;
    return verifyBlobs({ store, savings, forms: whole ? undefined : forms, signal, progress }, blobs);
  }

  /**
   * Reads every node of a snapshot's tree, and checks that every blob in it exists. A backup built the tree, so this
   * omits the validation and deduplication of `treeBlobs`.
   */
  async isComplete(tree: BlobHash, signal: AbortSignal): Promise<boolean> {
    // The tree does not list chunks.
    const checksAllFiles = this.deps.savings?.hasChunked === true;
    if (checksAllFiles && (await this.verifyFiles(signal)).length > 0) return false;
    const read = nodesOf(this.store);
    const pending = [tree];
    for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
      const bytes = await read(next);
      if (bytes === undefined) return false;
      const node = decodeNode(bytes);
      if (node.kind === 'branch') {
        for (const part of node.parts) pending.push(part.node.hash);
        await yieldTurn(signal);
        continue;
      }
      const blobs = node.items.filter((item) => item.kind === 'file').map(({ digest }) => digest);
      if ((await this.store.stat(blobs.map(({ hash }) => hash))).includes(undefined)) return false;
      const large = checksAllFiles ? [] : blobs.filter(({ size }) => size > storeLimits.packedBlobBytesMax);
      if (large.length > 0 && (await this.#withoutFile(large, signal)).length > 0) return false;
    }
    return true;
  }

  async #withoutFile(blobs: AsyncIterable<Digest> | Iterable<Digest>, signal: AbortSignal): Promise<Digest[]> {
    return this.deps.isRemote ? [] : verifyBlobs({ store: this.store, signal, skipsContent: true }, blobs);
  }

  /** Verifies every blob. Returns the damaged ones, one error that lists them, and one for each incomplete snapshot. */
  async check(
    signal: AbortSignal,
    progress: CopyProgress,
    whole?: boolean,
  ): Promise<{ damaged: Digest[]; errors: CairnError[] }> {
    const { store, kv } = this.deps;
    const kinds = this.#snapshotRoots;
    progress.expect((await store.usage()).bytes);
    const [listed, unusable] = [new HashSet(), new HashSet()];
    const known = await this.#knownDamaged();
    const damaged = [...known, ...(await this.verify(addingTo(allBlobs(store), listed), signal, { whole, progress }))];
    for (const { hash } of damaged) unusable.add(hash);
    const present = { has: (hash: BlobHash) => listed.has(hash) && !unusable.has(hash) };
    const incomplete = await findIncomplete({ store, kv, kinds, present });
    const errors: CairnError[] = [];
    if (damaged.length > 0) {
      const names = summarizeNames(damaged.map(({ hash }) => formatHash(hash)));
      errors.push(
        new CairnError('corrupt', `damaged: ${names}; the next backup copies them again if the server has them`),
      );
    }
    for (const root of incomplete) errors.push(await describeIncomplete(root, 'cannot be restored completely'));
    return { damaged, errors };
  }

  /** Leaves out chunk claims, which count only while a snapshot has their blob. */
  get #snapshotRoots(): Pick<DataKinds, 'roots'> {
    return { roots: (deps) => this.deps.kinds.roots(deps, ({ isDerived }) => !isDerived) };
  }

  async #knownDamaged(): Promise<Digest[]> {
    const { listDamaged: list } = this.deps;
    const damaged: Digest[] = [];
    if (list !== undefined) for await (const digest of allBlobs({ list })) damaged.push(digest);
    return damaged;
  }

  /** Records a snapshot. All its blobs must be stored already. */
  async add(added: Pick<NamedTree, 'tree' | 'host' | 'itemCount' | 'fileBytes'>): Promise<NamedTree> {
    const snapshot = await this.#names.set({ ...added, name: backupName }, async () => {});
    await this.deps.saveList?.();
    return snapshot;
  }

  /** Finds the newest snapshot, or the one selected by a number or a date (`at`). Throws `not_found`. */
  async find(at?: string): Promise<NamedTree> {
    try {
      return await this.#names.find(at === undefined ? backupName : `${backupName}@${at}`, 'older');
    } catch (cause) {
      if (errorCode(cause) !== 'not_found') throw cause;
      const which = at === undefined ? '' : ` at ${at}: \`cairn backup REPOSITORY --list\` lists them`;
      throw new CairnError('not_found', `the repository has no snapshot${which}`, { cause });
    }
  }

  /** Opens the snapshot that `find` selects. See `BackupSnapshot.open`. The error for a lost root says what is left. */
  async openSnapshot(at: string | undefined, onLoss: (error: CairnError) => void): Promise<BackupSnapshot> {
    const selected = await this.find(at);
    return BackupSnapshot.open(this.store, selected, onLoss).catch(async (error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      throw withMessage(error, `${(error as Error).message}: ${await this.#adviceForLost(selected)}`);
    });
  }

  async #adviceForLost(lost: NamedTree): Promise<string> {
    const read = orMissing(nodesOf(this.store));
    for await (const { version, tree } of this.list())
      if (version !== lost.version && (await read(tree)) !== undefined)
        return `select another with --at, such as ${version}`;
    const none = 'no other backup is left in this repository';
    if (this.deps.isRemote) return none;
    return `${none}. To read its intact blobs by their digests, copy it, and run \`cairn serve --data COPY\``;
  }

  /** Yields the snapshots, newest first. */
  async *list(): AsyncGenerator<NamedTree> {
    if ((await this.deps.kv.get(treeNameKeys.name(backupName))) === undefined) return;
    let before: number | undefined;
    for (let more = true; more;) {
      const page = await this.#names.versions(backupName, { before, limit: fileLimits.filesPageCountMax });
      yield* page;
      before = page.at(-1)?.version;
      more = page.length === fileLimits.filesPageCountMax;
    }
  }

  /**
   * Prunes the snapshots that the rule does not keep, and deletes unreachable blobs. Returns the number pruned. Throws
   * `corrupt`, and prunes nothing, if the rule would keep a lost snapshot in place of intact ones.
   */
  async prune(rule: KeepRule, options?: PruneOptions): Promise<number> {
    await this.#refuseToKeepLost(rule, options);
    let count = 0;
    for (
      let pruned: number = gcLimits.prunedPerTxnCountMax;
      pruned === gcLimits.prunedPerTxnCountMax;
      count += pruned
    ) {
      pruned = (await this.#names.prune(backupName, rule, options)).length;
    }
    if (count > 0) await this.#collect();
    return count;
  }

  async #refuseToKeepLost(rule: KeepRule, options: PruneOptions = {}): Promise<void> {
    const read = orMissing(nodesOf(this.store));
    const lost = new Set<number>();
    for await (const { version, tree } of this.list()) if ((await read(tree)) === undefined) lost.add(version);
    if (lost.size === 0) return;
    const dueBefore = (before: number | undefined) =>
      this.#names.prune(backupName, rule, { ...options, before, isDryRun: true });
    let due = await dueBefore(options.before);
    if (due.length === 0) return;
    for (; due.length > 0; due = await dueBefore(due.at(-1)!.version))
      for (const { version } of due) lost.delete(version);
    if (lost.size === 0) return;
    throw new CairnError(
      'corrupt',
      `no backup is pruned, because the rule would keep lost ones (${summarizeNames([...lost].map(String))}): ` +
        'pruning resumes once the rule no longer keeps them. If that takes too long, back up to a new repository',
    );
  }

  /** Prunes now what the rule would prune after the next backup. Always keeps the newest snapshot. */
  async makeSpace(rule: KeepRule): Promise<number> {
    for await (const { version } of this.list()) {
      return this.prune(rule, { before: version, next: this.deps.clock.now() });
    }
    return 0;
  }

  async #collect(): Promise<number> {
    const { store, kv, compact, savings } = this.deps;
    if (this.isDistrusted)
      throw new CairnError('corrupt', 'the metadata is damaged, so unreferenced blobs cannot be identified');
    const kinds = this.#snapshotRoots;
    const present = new HashSet();
    for await (const { hash } of allBlobs(store)) present.add(hash);
    const unreadable: Root[] = [];
    const needed = await findReachable({
      store,
      kv,
      kinds,
      present,
      onIncomplete: ({ root, isUnreadable }) => {
        if (isUnreadable) unreadable.push(root);
      },
    });
    const unmarked = await savings?.markChunks(needed);
    const what =
      (unreadable[0] && (await describeRoot(unreadable[0], emptyDigest.hash))) ??
      (unmarked && `the manifest of ${formatHash(unmarked)}`);
    if (what !== undefined) {
      throw new CairnError('corrupt', `${what} is damaged, so unreferenced blobs cannot be identified`);
    }
    let count = (await savings?.deleteChunkedExcept(needed)) ?? 0;
    let unreachable = (await this.#knownDamaged()).map(({ hash }) => hash).filter((hash) => !needed.has(hash));
    const deleteBatch = async () => {
      const batch = unreachable;
      unreachable = [];
      count += batch.length;
      if (batch.length > 0) await store.delete(batch);
    };
    for await (const { hash } of allBlobs(store)) {
      if (!needed.has(hash)) unreachable.push(hash);
      if (unreachable.length >= gcLimits.gcBatchCountMax) await deleteBatch();
    }
    await deleteBatch();
    await compact();
    this.#hasOrphans = false;
    return count;
  }

  close(): Promise<void> {
    return this.deps.close();
  }
}
