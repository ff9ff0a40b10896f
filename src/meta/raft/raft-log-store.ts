// The on-disk Raft log, built on the same record log as the blob store. Each write batch is one record, so it is atomic
// and benefits from group commit. Every record includes the hard state, so old segments can be deleted as soon as a
// later record marks their entries as compacted. docs/reference/formats.md has the format.

import { sleep } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { encodeFields } from '../../base/network/protobuf.js';
import { mib } from '../../base/units.js';
import type { AppendObserver } from '../../lib/log/append-batch.js';
import { Log, type LogDeps } from '../../lib/log/log.js';
import type { ScannedRecord } from '../../lib/log/record.js';
import type { RaftStorage } from '../../lib/raft/driver-deps.js';
import type { Entry, HardState } from '../../lib/raft/entry.js';
import type { LogBase, WriteBatch } from '../../lib/raft/raft-core.js';
import type { StoredLog } from '../../lib/raft/recovery.js';
import { entryFields, entryOf } from './raft-messages.js';
import { WireMessage } from './wire.js';

const recordType = 1;
const recordVersion = 1;
/** Size of a segment of the Raft log. Space is freed by whole segments. */
const raftSegmentBytesTarget = 8 * mib;

export interface RaftLogStoreDeps
  extends Omit<LogDeps, 'durability' | 'segmentBytesTarget' | 'isSequence' | 'onDamage'> {
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
}

interface LogRecord {
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
  readonly snapshot?: LogBase | undefined;
  readonly forgotten?: LogBase | undefined;
}

interface Write {
  readonly batch: WriteBatch;
  readonly done: (error?: CairnError) => void;
}

export class RaftLogStore implements RaftStorage {
  /** Writes waiting, in order, for disk space. The core just sees a slow disk. */
  #delayed: Write[] = [];
  #removing: Promise<void> = Promise.resolve();

  private constructor(
    private readonly deps: RaftLogStoreDeps,
    private readonly log: Log,
    /** The greatest index of an entry in each segment. */
    private readonly lastIndexes: Map<number, number>,
    private hardState: HardState,
  ) {}

  /** Returns the store and the stored log, if there is one. Throws `corrupt` if the log is damaged before its end. */
  static async open(
    deps: RaftLogStoreDeps,
  ): Promise<{ readonly store: RaftLogStore; readonly stored: StoredLog | undefined }> {
    const found: ScannedRecord[] = [];
    let damage: CairnError | undefined;
    const log = await Log.open(
      {
        ...deps,
        durability: 'disk',
        segmentBytesTarget: raftSegmentBytesTarget,
        isSequence: true,
        onDamage: ({ segment, start }) => {
          damage ??= new CairnError('corrupt', `segment ${segment} of the Raft log is damaged at ${start}`);
        },
      },
      undefined,
      (record) => void found.push(record),
    );
    try {
      if (damage !== undefined) throw damage;
      const recovered = new RecoveredLog();
      const lastIndexes = new Map<number, number>();
      for (const record of found) {
        const { segment } = record.place;
        const last = recovered.add(await readRecord(log, record));
        lastIndexes.set(segment, Math.max(last, lastIndexes.get(segment) ?? 0));
      }
      const { stored } = recovered;
      const store = new RaftLogStore(deps, log, lastIndexes, stored?.hardState ?? { term: 0, vote: 0, commit: 0 });
      return { store, stored };
    } catch (error) {
      await log.close();
      throw error;
    }
  }

  /** Writes the first record of a new or reset log. It discards everything before it. */
  begin({ hardState, base }: StoredLog): Promise<void> {
    return this.#append({ hardState, entries: [], snapshot: base });
  }

  write(batch: WriteBatch, done: (error?: CairnError) => void): void {
    if (this.#delayed.length > 0) this.#delayed.push({ batch, done });
    else this.#write({ batch, done });
  }

  #write(write: Write): void {
    const { hardState, entries, snapshot } = write.batch;
    this.#enqueue({ hardState, entries, snapshot }, (error) => {
      if (error === undefined || errorCode(error) !== 'no_space') {
        queueMicrotask(() => write.done(error as CairnError | undefined));
        return;
      }
      // Queue it synchronously, so that no later write can overtake it.
      this.#delayed.push(write);
      if (this.#delayed.length === 1) void this.#writeDelayed();
    });
  }

  async #writeDelayed(): Promise<void> {
    const { clock, makeSpace } = this.deps;
    // If no space can be freed now, some may appear by the next retry.
    await makeSpace?.().catch(() => {});
    await sleep(clock, storeLimits.diskRetryMilliseconds);
    for (const write of this.#delayed.splice(0)) this.#write(write);
  }

  forget(base: LogBase): void {
    // The record would overtake the delayed writes.
    if (this.#delayed.length > 0) return;
    // Only one call deletes segments at a time. If it fails, on a full disk for example, the next call catches up.
    const written = this.#append({ hardState: this.hardState, entries: [], forgotten: base });
    this.#removing = Promise.all([written, this.#removing])
      .then(() => this.#removeSegments(base.index))
      .catch(() => {});
  }

  async close(): Promise<void> {
    await this.#removing;
    await this.log.close();
  }

  #append(record: LogRecord): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#enqueue(record, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  /** Calls `settled` once, synchronously when the log settles the record; without an error if it is durable. */
  #enqueue(record: LogRecord, settled: (error?: unknown) => void): void {
    const { hardState, entries } = record;
    this.hardState = hardState;
    const payload = encodeRecord(record);
    const last = entries.at(-1)?.index ?? 0;
    const observer: AppendObserver = {
      durable: (_index, { segment }) => {
        this.lastIndexes.set(segment, Math.max(last, this.lastIndexes.get(segment) ?? 0));
        settled();
      },
      failed: (_index, error) => settled(error),
    };
    try {
      this.log.enqueue({ type: recordType, version: recordVersion, meta: noBytes, payload }, observer, 0);
    } catch (error) {
      settled(error);
    }
  }

  async #removeSegments(forgottenIndex: number): Promise<void> {
    for (const { id, sealed } of this.log.segments()) {
      if (!sealed || (this.lastIndexes.get(id) ?? 0) > forgottenIndex) return;
      await this.log.remove(id);
      this.lastIndexes.delete(id);
    }
  }
}

const noBytes = new Uint8Array(0);

/** Returns a `LogRecord` of raft.proto. */
function encodeRecord({ hardState: { term, vote, commit }, entries, snapshot, forgotten }: LogRecord): Uint8Array {
  const bases = [snapshot, forgotten].map((base) => base && [base.index, base.term]);
  return encodeFields([[term, vote, commit], { each: entries.map(entryFields) }, ...bases]);
}

function decodeRecord(record: WireMessage): LogRecord {
  const state = record.message(1);
  if (state === undefined) throw new CairnError('corrupt', 'a record of the Raft log has no hard state');
  const baseOf = (base: WireMessage | undefined) => base && { index: base.number(1), term: base.number(2) };
  return {
    hardState: { term: state.number(1), vote: state.number(2), commit: state.number(3) },
    entries: record.repeated(2, entryOf),
    snapshot: baseOf(record.message(3)),
    forgotten: baseOf(record.message(4)),
  };
}

async function readRecord(log: Log, { place, type, version, payloadBytes }: ScannedRecord): Promise<LogRecord> {
  if (type !== recordType || version !== recordVersion) {
    throw new CairnError('corrupt', `the Raft log has a record of type ${type} and version ${version}`);
  }
  const reader = await log.openRecord(place, place.length);
  try {
    const pieces: Uint8Array[] = [];
    for (let start = 0; start < payloadBytes; start += storeLimits.readBytesMax) {
      pieces.push(await reader.read({ start, end: Math.min(start + storeLimits.readBytesMax, payloadBytes) }));
    }
    return decodeRecord(new WireMessage(Buffer.concat(pieces)));
  } finally {
    await reader.close();
  }
}

/** Rebuilds the log by replaying its records in order. */
class RecoveredLog {
  #hardState: HardState | undefined;
  #base: LogBase = { index: 0, term: 0 };
  #entries: Entry[] = [];

  /** Returns the index of the record's last entry, or 0. */
  add({ hardState, entries, snapshot, forgotten }: LogRecord): number {
    this.#hardState = hardState;
    if (snapshot !== undefined) {
      this.#base = snapshot;
      this.#entries = [];
    }
    if (forgotten !== undefined && forgotten.index > this.#base.index) this.#base = forgotten;
    for (const entry of entries) this.#put(entry);
    return entries.at(-1)?.index ?? 0;
  }

  #put(entry: Entry): void {
    const first = this.#entries[0]?.index ?? entry.index;
    const at = entry.index - first;
    // After a gap, restart the log here. A later record marks the entries before the gap as compacted.
    if (at < 0 || at > this.#entries.length) this.#entries = [];
    else this.#entries.length = at;
    this.#entries.push(entry);
  }

  /** Undefined when there were no records. */
  get stored(): StoredLog | undefined {
    if (this.#hardState === undefined) return undefined;
    const base = this.#base;
    return { hardState: this.#hardState, base, entries: this.#entries.filter(({ index }) => index > base.index) };
  }
}
