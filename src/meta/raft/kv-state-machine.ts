// The metadata as the state machine of a Raft group: committed commands go into a `KvState`, and the group's own
// state goes to the disk in the same step. A snapshot from another node is loaded into a database of its own beside
// the present one; a pointer file, replaced in one step, names the database that counts. Layout of the directory:
//   CURRENT        the name of the database that counts
//   <number>/      a database
//   taken-over/    a database that was kept by this machine alone, on its way to be the first
//   snapshots/     snapshots made here, and those fetched from other nodes

import { join } from 'node:path';
import { type Clock, sleep } from '../../base/clock.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { LevelDbOptions } from '../../lib/leveldb/level-db.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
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
import { readSmallFile } from './small-file.js';
import { loadSnapshot, type SnapshotFile, writeSnapshot } from './snapshot-file.js';
import type { SnapshotShelf } from './snapshot-store.js';
import { settleTaken, takeOver } from './take-over.js';

/** Of the database that a node begins with. */
const firstNumber = 1;

const groupKey = Buffer.from('m/group');

export interface StateMachineDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly shelf: SnapshotShelf;
  readonly clock: Clock;
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** `state` has been replaced: whatever was read from the old one may be out of date. */
  readonly onReplaced: () => void;
  /** The group's members, or their addresses, have changed. */
  readonly onGroup: (group: Group) => void;
  /** Throws if the group writes entries that this node does not understand. */
  readonly refuse: (group: Group) => void;
}

/** What a group begins with. */
export interface Founding {
  readonly group: Group;
  /** A database to take over, of metadata that this machine has kept alone. Undefined: the group begins with nothing. */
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

  private constructor(deps: StateMachineDeps, current: Current, group: Group) {
    this.#deps = deps;
    this.#current = current;
    this.#group = group;
  }

  /** `found` is called for the group that an empty directory begins with. */
  static async open(deps: StateMachineDeps, found: () => Promise<Founding>): Promise<KvStateMachine> {
    const { fs, directory } = deps;
    const settle = () => settleTaken(fs, directory, `${firstNumber}`, () => writePointer(fs, directory, firstNumber));
    await fs.makeDirectory(directory);
    await settle();
    const number = await readPointer(fs, directory);
    // These databases were being filled when the process stopped.
    for (const name of await fs.list(directory)) {
      if (/^\d+$/.test(name) && Number(name) !== number) await fs.removeDirectory(join(directory, name));
    }
    const founding = number === undefined ? await found() : undefined;
    const rows = founding === undefined ? [] : [{ key: groupKey, value: encodeGroup(founding.group) }];
    if (founding?.metadata !== undefined) {
      await takeOver({ fs, from: founding.metadata, directory, rows, level: levelOptions(deps) });
      await settle();
    }
    const current = await openDatabase(deps, number ?? firstNumber);
    try {
      if (founding !== undefined && founding.metadata === undefined) {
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

  /** The group after the entry that was applied last. */
  get group(): Group {
    return this.#group;
  }

  get durableIndex(): number {
    return Math.max(this.state.durableIndex, this.#foundedIndex());
  }

  /** The founding, or the snapshot that this node joined with, counts as an entry that was never applied. */
  #foundedIndex(): number {
    return this.state.appliedIndex === 0 ? this.#group.index : 0;
  }

  apply(
    batch: ApplyBatch,
    known: (results: readonly KvOutcome[]) => void,
    done: (error: CairnError | undefined, results: readonly KvOutcome[]) => void,
  ): void {
    // The entries are safe in the log, and wait there until the disk has room for their changes.
    const whenFull = () => sleep(this.#deps.clock, limits.diskRetryMilliseconds);
    this.#apply(batch, known, whenFull).then(
      (outcomes) => done(undefined, outcomes),
      (error: unknown) => done(asCairnError(error), []),
    );
  }

  /** Rejects on a full disk if there is no `whenFull`. */
  async #apply(
    { entries, after }: ApplyBatch,
    known: (results: readonly KvOutcome[]) => void,
    whenFull?: () => Promise<void>,
  ): Promise<KvOutcome[]> {
    const before = this.#group;
    const groups = new Map<number, Group>();
    let group = before;
    for (const entry of entries) {
      group = groupAfter(group, entry);
      groups.set(entry.index, group);
    }
    assert(group.index === after.index, 'the host counts as the core does');
    this.#deps.refuse(group);
    const commands = entries.map(({ index, kind, data }) => ({
      index,
      command: kind === 'command' ? decodeCommand(data) : undefined,
    }));
    // The first write may come before any entry of this call has been applied.
    const rowsAt = (index: number) => [{ key: groupKey, value: encodeGroup(groups.get(index) ?? before) }];
    const outcomes: KvOutcome[] = [];
    while (outcomes.length < entries.length) {
      const tell = outcomes.length === 0 ? known : undefined;
      try {
        outcomes.push(...(await this.state.apply(commands.slice(outcomes.length), rowsAt, tell)));
      } catch (error) {
        if (whenFull === undefined || errorCode(error) !== 'no_space') throw error;
        await whenFull();
      }
    }
    this.#group = group;
    if (group.members !== before.members) this.#deps.onGroup(group);
    return outcomes;
  }

  /** Applies those entries of a log that have not been applied yet, whether they were committed or not. */
  async applyAll(entries: readonly Entry[]): Promise<void> {
    const left = entries.filter(({ index }) => index > this.#group.index);
    for (let at = 0; at < left.length; at += limits.kvBatchCountMax) {
      const some = left.slice(at, at + limits.kvBatchCountMax);
      await this.#apply({ entries: some, after: some.reduce(groupAfter, this.#group) }, () => {});
    }
  }

  /** Replaces the group's state that the entries have led to. Durable when it resolves. */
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
    const { fs, shelf } = this.#deps;
    const reader = await this.#current.db.snapshot();
    try {
      const group = await readGroup(reader);
      shelf.put(group.index, await writeSnapshot(fs, shelf.directory, group.index, reader));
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
    const { fs, directory, onReplaced, onGroup, refuse } = this.#deps;
    const number = this.#current.number + 1;
    await fs.removeDirectory(join(directory, `${number}`));
    const db = await openLevelRowDb(join(directory, `${number}`));
    let group: Group;
    try {
      await loadSnapshot(fs, fetched, db);
      group = await readGroup(db);
      if (group.index !== index || group.term !== term) {
        throw new CairnError('corrupt', `the snapshot is of ${group.index}, not of ${index}`);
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
  if (row === undefined) throw new CairnError('corrupt', 'the metadata does not say which group it is of');
  return decodeGroup(row);
}

function levelOptions({ clock, makeSpace }: StateMachineDeps): LevelDbOptions {
  return { clock, makeSpace };
}

async function openDatabase(deps: StateMachineDeps, number: number): Promise<Current> {
  const db = await openLevelRowDb(join(deps.directory, `${number}`), levelOptions(deps));
  return { number, db, state: await KvState.open(db) };
}

const pointerName = 'CURRENT';

async function readPointer(fs: FileSystem, directory: string): Promise<number | undefined> {
  const bytes = await readSmallFile(fs, join(directory, pointerName));
  if (bytes === undefined) return undefined;
  const number = Number(`${bytes}`);
  if (!Number.isSafeInteger(number) || number < 1) {
    throw new CairnError('corrupt', `${join(directory, pointerName)} names no database`);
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
