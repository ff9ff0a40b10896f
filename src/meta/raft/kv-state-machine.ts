// The metadata as a Raft state machine. Committed commands are applied to a `KvState`, atomically with the group's
// state. A fetched snapshot is loaded into a new database, and an atomically replaced pointer file then switches to it.
// Directory layout:
//   CURRENT        the name of the active database
//   <number>/      a database
//   taken-over/    a single-node database that is being adopted as the first one
//   snapshots/     snapshots taken here or fetched from other nodes

import { join } from 'node:path';
import { type Clock, sleep } from '../../base/clock.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { storeLimits } from '../../base/limits/store.js';
import type { LevelDbOptions } from '../../lib/leveldb/level-db.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../lib/log/small-file.js';
import type { RaftStateMachine } from '../../lib/raft/driver-deps.js';
import type { Entry, GroupState } from '../../lib/raft/entry.js';
import type { ApplyBatch } from '../../lib/raft/raft-core.js';
import type { KvOutcome } from '../apply-entries.js';
import { KvState } from '../kv-state.js';
import { openLevelRowDb } from '../level-row-db.js';
import type { RowDb, RowReader } from '../row-db.js';
import { decodeCommand } from './command-codec.js';
import { type Group, groupAfter } from './group.js';
import { decodeGroup, encodeGroup } from './raft-messages.js';
import { loadSnapshot, type SnapshotFile, writeSnapshot } from './snapshot-file.js';
import type { SnapshotStore } from './snapshot-store.js';
import { finishTakeOver, takeOver } from './take-over.js';

/** The number of a node's first database. */
const firstNumber = 1;

/** Retries of a read that the disk has failed. The node then stops, and leaves the work to the others. */
const readRetriesCountMax = 3;

const groupKey = Buffer.from('m/group');

export interface StateMachineDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly snapshots: SnapshotStore;
  readonly clock: Clock;
  /** Opens or creates a database in a directory of `fs`. Default: LevelDB, which needs the real file system. */
  readonly openDb?: typeof openLevelRowDb;
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  readonly watch?: LevelDbOptions['watch'];
  /** Called when a snapshot has replaced `state`. Anything read from the old one may be stale. */
  readonly onReplaced: () => void;
  /** The group's members, or their addresses, have changed. */
  readonly onGroup: (group: Group) => void;
  /** Throws if the group writes entries that this node does not understand. */
  readonly refuse: (group: Group) => void;
}

export interface InitialState {
  readonly group: Group;
  /** A single-node database to adopt. If undefined, the metadata starts empty. */
  readonly metadata?: string | undefined;
}

interface Current {
  readonly number: number;
  readonly db: RowDb;
  readonly state: KvState;
}

export class KvStateMachine implements RaftStateMachine<KvOutcome, SnapshotFile> {
  readonly #deps: StateMachineDeps;
  #current: Current;
  #group: Group;
  #isBlocked = false;

  private constructor(deps: StateMachineDeps, current: Current, group: Group) {
    this.#deps = deps;
    this.#current = current;
    this.#group = group;
  }

  /** `initialize` is called only if the directory is empty, and provides the initial state. */
  static async open(deps: StateMachineDeps, initialize: () => Promise<InitialState>): Promise<KvStateMachine> {
    const { fs, directory } = deps;
    const settle = () =>
      finishTakeOver(fs, directory, `${firstNumber}`, () => writePointer(fs, directory, firstNumber));
    await fs.makeDirectory(directory);
    await settle();
    const number = await readPointer(fs, directory);
    // Remove inactive databases left by a crash during a snapshot install.
    for (const name of await fs.list(directory)) {
      if (/^\d+$/.test(name) && Number(name) !== number) await fs.removeDirectory(join(directory, name));
    }
    const initial = number === undefined ? await initialize() : undefined;
    const rows = initial === undefined ? [] : [{ key: groupKey, value: encodeGroup(initial.group) }];
    if (initial?.metadata !== undefined) {
      await takeOver({ fs, from: initial.metadata, directory, rows, openDb: (path) => openRows(deps, path) });
      await settle();
    }
    const current = await openDatabase(deps, number ?? firstNumber);
    try {
      if (initial !== undefined && initial.metadata === undefined) {
        await current.db.write(rows);
        await writePointer(fs, directory, firstNumber);
      }
      const group = await readGroup(current.db);
      deps.refuse(group);
      return new KvStateMachine(deps, current, group);
    } catch (error) {
      await current.state.close();
      throw error;
    }
  }

  get state(): KvState {
    return this.#current.state;
  }

  /** The group after the last applied entry. */
  get group(): Group {
    return this.#group;
  }

  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  get durableIndex(): number {
    return Math.max(this.state.durableIndex, this.#initialIndex());
  }

  /** The bootstrap state, or the snapshot that this node joined with, counts as an entry that was never applied. */
  #initialIndex(): number {
    return this.state.appliedIndex === 0 ? this.#group.index : 0;
  }

  apply(
    batch: ApplyBatch,
    known: (results: readonly KvOutcome[]) => void,
    done: (error: CairnError | undefined, results: readonly KvOutcome[]) => void,
  ): void {
    // The entries are durable in the log, so without disk space or file descriptors it is safe to wait and retry.
    const beforeRetry = () => sleep(this.#deps.clock, storeLimits.diskRetryMilliseconds);
    this.#apply(batch, known, beforeRetry).then(
      (outcomes) => done(undefined, outcomes),
      (error: unknown) => done(asCairnError(error), []),
    );
  }

  /** Retries nothing if there is no `beforeRetry`. */
  async #apply(
    { entries, after }: ApplyBatch,
    known: (results: readonly KvOutcome[]) => void,
    beforeRetry?: () => Promise<void>,
  ): Promise<KvOutcome[]> {
    const before = this.#group;
    const groups = new Map<number, Group>();
    let group = before;
    for (const entry of entries) {
      group = groupAfter(group, entry);
      groups.set(entry.index, group);
    }
    assert(group.index === after.index, 'the host and the core agree on the applied index');
    this.#deps.refuse(group);
    const commands = entries.map(({ index, kind, data }) => ({
      index,
      command: kind === 'command' ? decodeCommand(data) : undefined,
    }));
    // The first write may come before any entry of this call has been applied.
    const rowsAt = (index: number) => [{ key: groupKey, value: encodeGroup(groups.get(index) ?? before) }];
    const outcomes: KvOutcome[] = [];
    for (let failedReads = 0; outcomes.length < entries.length;) {
      const onKnown = outcomes.length === 0 ? known : undefined;
      try {
        outcomes.push(...(await this.state.apply(commands.slice(outcomes.length), rowsAt, onKnown)));
      } catch (error) {
        const code = errorCode(error);
        const mayReadAgain = code === 'storage' && this.state.isSettled && failedReads++ < readRetriesCountMax;
        if (beforeRetry === undefined || !(code === 'no_space' || code === 'overloaded' || mayReadAgain)) throw error;
        this.#isBlocked = true;
        await beforeRetry();
      }
    }
    this.#isBlocked = false;
    this.#group = group;
    if (group.members !== before.members) this.#deps.onGroup(group);
    return outcomes;
  }

  /** Applies all unapplied entries, committed or not. For disaster recovery. */
  async applyAll(entries: readonly Entry[]): Promise<void> {
    const left = entries.filter(({ index }) => index > this.#group.index);
    for (let at = 0; at < left.length; at += metadataLimits.kvBatchCountMax) {
      const batch = left.slice(at, at + metadataLimits.kvBatchCountMax);
      await this.#apply({ entries: batch, after: batch.reduce(groupAfter, this.#group) }, () => {});
    }
  }

  /** Overwrites the group's state. Durable when it resolves. */
  async rewriteGroup(group: Group): Promise<void> {
    await this.#current.db.write([{ key: groupKey, value: encodeGroup(group) }]);
    this.#group = group;
  }

  makeSnapshot(done: (error: CairnError | undefined, group?: GroupState) => void): void {
    this.#makeSnapshot().then(
      (group) => done(undefined, group),
      (error: unknown) => done(asCairnError(error)),
    );
  }

  async #makeSnapshot(): Promise<GroupState> {
    const { fs, snapshots } = this.#deps;
    const reader = await this.#current.db.snapshot();
    try {
      const group = await readGroup(reader);
      snapshots.put(group.index, await writeSnapshot(fs, snapshots.newPath(group.index), reader));
      return coreState(group);
    } finally {
      await reader.close();
    }
  }

  install(fetched: SnapshotFile, group: GroupState, done: (error?: CairnError) => void): void {
    this.#install(fetched, group).then(
      () => done(),
      (error: unknown) => done(asCairnError(error)),
    );
  }

  async #install(fetched: SnapshotFile, { index, term }: GroupState): Promise<void> {
    const { fs, directory, onReplaced, onGroup, refuse, openDb = openLevelRowDb } = this.#deps;
    const number = this.#current.number + 1;
    await fs.removeDirectory(join(directory, `${number}`));
    const db = await openDb(join(directory, `${number}`));
    let group: Group;
    try {
      await loadSnapshot(fs, fetched, db);
      group = await readGroup(db);
      if (group.index !== index || group.term !== term) {
        throw new CairnError('corrupt', `the snapshot is at index ${group.index}, expected ${index}`);
      }
      refuse(group);
    } finally {
      await db.close();
    }
    await fs.remove(fetched.path);
    const replaced = this.#current;
    await writePointer(fs, directory, number);
    this.#current = await openDatabase(this.#deps, number);
    this.#group = group;
    onReplaced();
    onGroup(group);
    await replaced.state.close();
    await fs.removeDirectory(join(directory, `${replaced.number}`));
  }

  close(): Promise<void> {
    return this.state.close();
  }
}

function coreState({ index, term, configuration, clusterVersion }: Group): GroupState {
  return { index, term, configuration, clusterVersion };
}

async function readGroup(reader: RowReader): Promise<Group> {
  const [row] = await reader.getMany([groupKey]);
  if (row === undefined) throw new CairnError('corrupt', 'the metadata has no Raft group state');
  return decodeGroup(row);
}

function openRows(
  { openDb = openLevelRowDb, clock, makeSpace, watch }: StateMachineDeps,
  path: string,
): Promise<RowDb> {
  return openDb(path, { clock, makeSpace, watch });
}

async function openDatabase(deps: StateMachineDeps, number: number): Promise<Current> {
  const db = await openRows(deps, join(deps.directory, `${number}`));
  return { number, db, state: await KvState.open(db) };
}

const pointerName = 'CURRENT';

async function readPointer(fs: FileSystem, directory: string): Promise<number | undefined> {
  const bytes = await readSmallFile(fs, join(directory, pointerName));
  if (bytes === undefined) return undefined;
  const number = Number(`${bytes}`);
  if (!Number.isSafeInteger(number) || number < 1) {
    throw new CairnError('corrupt', `${join(directory, pointerName)} does not name a database`);
  }
  return number;
}

/** Durable when it resolves. */
function writePointer(fs: FileSystem, directory: string, number: number): Promise<void> {
  return replaceFile(fs, join(directory, pointerName), Buffer.from(`${number}`));
}

function asCairnError(error: unknown): CairnError {
  return error instanceof CairnError ? error : new CairnError('internal', String(error), { cause: error });
}
