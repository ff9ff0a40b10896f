// Where backups are: a store that has nothing else, in which they are the versions of one name. One process uses it at a time.

import type { BlobStore, ListOptions } from '../base/blob-store.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, emptyDigest, formatHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import type { KeepRule } from '../base/keep-rule.js';
import { limits } from '../base/limits.js';
import type { Random } from '../base/random.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { type NamedTree, treeNameKeys } from '../names/tree/tree-name-rows.js';
import { type PruneOptions, TreeNames } from '../names/tree/tree-names.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import type { Retention } from '../store/gc/retaining-store.js';
import type { Root } from '../store/gc/root.js';
import { type CopyProgress, noting } from './copy-blobs.js';
import { someOf } from './left-out.js';
import { describeLack, findNeeded, type Lack } from './reachable-set.js';
import { allBlobs } from './snapshot.js';
import { type VerifyDeps, verifyBlobs } from './verify-blobs.js';

/** The name that all backups of a place have. */
const backupName = 'backup';
const ownerKey = textKey('backup/of');
/** Exists from the beginning of a backup until its prune is over. */
const unfinishedKey = textKey('backup/unfinished');
/** Has the number of a backup that is newer than a later one. While it exists, nothing is pruned. */
const newerKey = textKey('backup/newer');

/** What backups are kept in. */
export interface RepositoryStore {
  readonly store: BlobStore;
  readonly kv: KvStore;
  /** The blobs that are known to be damaged, which `store.list` leaves out; undefined where none are recorded. */
  listDamaged?(options: ListOptions): Promise<Digest[]>;
  /** Reading it costs money. */
  readonly isRemote?: true;
  /** It was made for backups, so that whatever it has is of one, also if that was broken off. */
  readonly isForBackups?: true;
  /** Gives back the space of what was deleted. */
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
  readonly #deps: BackupRepositoryDeps;
  readonly #names: TreeNames;
  /** An earlier run was interrupted, and may have left blobs that no backup needs. */
  #hasLeftovers = false;

  private constructor(deps: BackupRepositoryDeps) {
    const { kv } = deps;
    this.store = deps.store;
    this.#deps = deps;
    // Nobody else stores or deletes anything here.
    const retention: Retention = {
      deletedCount: 0,
      async commitRoot(look, store) {
        await look();
        return store(kv);
      },
      hold: () => () => {},
      release: () => {},
    };
    this.#names = new TreeNames({ ...deps, retention });
  }

  /** Closes what it was given if it fails: with `failed_precondition` when the store has other things than backups. */
  static async open(deps: BackupRepositoryDeps): Promise<BackupRepository> {
    try {
      const isKnown = deps.isForBackups || (await deps.kv.get(ownerKey)) !== undefined;
      if (!isKnown && (await deps.store.usage()).blobs > 0) {
        throw new CairnError('failed_precondition', 'it has blobs of its own, and no backups: name another place');
      }
      return new BackupRepository(deps);
    } catch (error) {
      await deps.close();
      throw error;
    }
  }

  /** `failed_precondition` if the place has the backups of another cluster. */
  async belongTo(cluster: string): Promise<void> {
    const { kv } = this.#deps;
    const found = await kv.get(ownerKey);
    const owner = found && (decodeJsonRow(found.value) as { readonly cluster: string }).cluster;
    if (owner === cluster) return;
    if (owner !== undefined) {
      throw new CairnError(
        'failed_precondition',
        `it has the backups of ${owner}, and not of ${cluster}: name another place`,
      );
    }
    await kv.txn({ success: [{ kind: 'put', key: ownerKey, value: encodeJsonRow({ version: 1, cluster }) }] });
  }

  /** The number of a backup that has what later ones lack, because the server has gone back in time. */
  async newerBackup(): Promise<number | undefined> {
    const row = await this.#deps.kv.get(newerKey);
    return row && Number(Buffer.from(row.value).toString());
  }

  /** Undefined lifts the mark. */
  async markNewer(version: number | undefined): Promise<void> {
    const operation =
      version === undefined
        ? ({ kind: 'delete', range: { start: newerKey } } as const)
        : ({ kind: 'put', key: newerKey, value: textKey(String(version)) } as const);
    await this.#deps.kv.txn({ success: [operation] });
  }

  /** To be called before blobs are copied. */
  async begin(): Promise<void> {
    const { kv } = this.#deps;
    this.#hasLeftovers = (await kv.get(unfinishedKey)) !== undefined;
    if (!this.#hasLeftovers) await kv.txn({ success: [{ kind: 'put', key: unfinishedKey, value: new Uint8Array(0) }] });
  }

  /** To be called after the backup was added, and older ones were pruned. Deletes what interrupted runs have left. */
  async finish(): Promise<void> {
    if (this.#hasLeftovers) await this.deleteOrphans();
    await this.#deps.kv.txn({ success: [{ kind: 'delete', range: { start: unfinishedKey } }] });
  }

  /** Deletes the blobs that no backup needs, and returns how many. None while a damaged backup may need any blob. */
  deleteOrphans(): Promise<number> {
    return this.#collect().catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return 0;
    });
  }

  /**
   * Reads a share of a directory again, another one for each backup, and checks that the files of the other blobs exist. Returns the
   * blobs that are damaged, also those that were known to be.
   */
  async verifySome(signal: AbortSignal): Promise<Digest[]> {
    const { store } = this;
    const known = await this.#knownDamaged();
    if (this.#deps.isRemote) return known;
    const needed = Math.ceil((await store.usage()).bytes / limits.backupVerifiedBytes);
    const sharesCount = Math.max(1, Math.min(needed, limits.backupVerifyRoundsCountMax));
    const share = ((await this.list().next()).value?.version ?? 0) % sharesCount;
    const reads: VerifyDeps['reads'] = (hash) => hash[0]! % sharesCount === share;
    return [...known, ...(await verifyBlobs({ store, signal, reads }, allBlobs(store)))];
  }

  /** Reads all blobs. Returns those that are damaged, and one error for them and for each backup that is found to lack a blob. */
  async check(signal: AbortSignal, progress: CopyProgress): Promise<{ damaged: Digest[]; errors: CairnError[] }> {
    const { store, kv, kinds } = this.#deps;
    progress.expect((await store.usage()).bytes);
    const [listed, unusable] = [new HashSet(), new HashSet()];
    const known = await this.#knownDamaged();
    const damaged = [...known, ...(await verifyBlobs({ store, signal, progress }, noting(allBlobs(store), listed)))];
    for (const { hash } of damaged) unusable.add(hash);
    const lacks: Lack[] = [];
    const present = { has: (hash: BlobHash) => listed.has(hash) && !unusable.has(hash) };
    await findNeeded({ store, kv, kinds, present, onLack: (lack) => void lacks.push(lack) });
    const errors: CairnError[] = [];
    if (damaged.length > 0) {
      const names = someOf(damaged.map(({ hash }) => formatHash(hash)));
      errors.push(
        new CairnError('corrupt', `damaged: ${names}; the next backup copies again those that the server has`),
      );
    }
    for (const lack of lacks) errors.push(await describeLack(lack, 'cannot be restored'));
    return { damaged, errors };
  }

  async #knownDamaged(): Promise<Digest[]> {
    const { listDamaged: list } = this.#deps;
    const damaged: Digest[] = [];
    if (list !== undefined) for await (const digest of allBlobs({ list })) damaged.push(digest);
    return damaged;
  }

  /** Adds a backup, all of whose blobs are there. */
  add(added: Pick<NamedTree, 'tree' | 'host' | 'itemCount' | 'fileBytes'>): Promise<NamedTree> {
    return this.#names.set({ ...added, name: backupName }, async () => {});
  }

  /** The newest one, or that of a number or a day, as in `docs@3`. Throws `not_found` if there is none. */
  find(at?: string): Promise<NamedTree> {
    return this.#names.find(at === undefined ? backupName : `${backupName}@${at}`);
  }

  /** The newest first. */
  async *list(): AsyncGenerator<NamedTree> {
    if ((await this.#deps.kv.get(treeNameKeys.name(backupName))) === undefined) return;
    let before: number | undefined;
    for (let more = true; more; ) {
      const page = await this.#names.versions(backupName, { before, limit: limits.filesPageCountMax });
      yield* page;
      before = page.at(-1)?.version;
      more = page.length === limits.filesPageCountMax;
    }
  }

  /** Removes backups that the rule does not keep, and all blobs that no other needs. Returns how many backups. */
  async prune(rule: KeepRule, options?: PruneOptions): Promise<number> {
    let count = 0;
    for (let pruned: number = limits.prunedPerTxnCountMax; pruned === limits.prunedPerTxnCountMax; count += pruned) {
      pruned = (await this.#names.prune(backupName, rule, options)).length;
    }
    if (count > 0) await this.#collect();
    return count;
  }

  /** Removes already what the rule will let go once there is another backup. The newest one stays, whatever the rule says. */
  async makeSpace(rule: KeepRule): Promise<number> {
    for await (const { version } of this.list()) {
      return this.prune(rule, { before: version, next: this.#deps.clock.now() });
    }
    return 0;
  }

  async #collect(): Promise<number> {
    const { store, kv, kinds, compact } = this.#deps;
    const present = new HashSet();
    for await (const { hash } of allBlobs(store)) present.add(hash);
    const unreadable: Root[] = [];
    const needed = await findNeeded({
      ...{ store, kv, kinds, present },
      onLack: ({ root, mayNeedAny }) => {
        if (mayNeedAny) unreadable.push(root);
      },
    });
    if (unreadable[0] !== undefined) {
      const what = await unreadable[0].describe(emptyDigest.hash);
      throw new CairnError('corrupt', `${what} is damaged, so that it is not known which blobs can go`);
    }
    let count = 0;
    let unneeded = (await this.#knownDamaged()).map(({ hash }) => hash).filter((hash) => !needed.has(hash));
    const deleteSome = async () => {
      const some = unneeded;
      unneeded = [];
      count += some.length;
      if (some.length > 0) await store.delete(some);
    };
    for await (const { hash } of allBlobs(store)) {
      if (!needed.has(hash)) unneeded.push(hash);
      if (unneeded.length >= limits.gcBatchCountMax) await deleteSome();
    }
    await deleteSome();
    await compact();
    this.#hasLeftovers = false;
    return count;
  }

  close(): Promise<void> {
    return this.#deps.close();
  }
}
