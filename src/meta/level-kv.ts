// The single-node metadata engine, on LevelDB. Transactions take effect in call order, with group commit: those that
// arrive during a sync share the next one. Reads never wait, and see every acknowledged write.

import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { mib } from '../base/units.js';
import type { LevelDbOptions } from '../lib/leveldb/level-db.js';
import type { KvCommand, KvEntry } from './apply-entries.js';
import {
  checkKey,
  checkRange,
  checkRangeRead,
  checkRead,
  checkRevision,
  checkTxn,
  checkWatch,
  txnBytes,
} from './check-txn.js';
import type {
  KeyRange,
  KeyValue,
  KvStatus,
  KvStore,
  RangeOptions,
  RangePage,
  ReadOptions,
  Txn,
  TxnResult,
  WatchBatch,
  WatchOptions,
} from './kv.js';
import { KvState } from './kv-state.js';
import { openLevelRowDb } from './level-row-db.js';
import { watchState } from './watch-state.js';
import { type QueuedWrite, WriteQueue } from './write-queue.js';

/** Bytes that end a group commit. */
const kvBatchBytesMax = 8 * mib;

export interface LevelKvOptions {
  /** The database directory, created if it is missing. */
  readonly directory: string;
  /** The node name that `status` reports. */
  readonly nodeId: string;
  readonly level?: LevelDbOptions;
}

type Pending = QueuedWrite<KvCommand, TxnResult | undefined>;

export class LevelKv implements KvStore {
  readonly #writes = new WriteQueue(kvBatchBytesMax, (batch: readonly Pending[]) => this.#apply(batch));

  constructor(
    private readonly state: KvState,
    private readonly nodeId: string,
  ) {}

  /** Throws `unavailable` while another process has the database open, `corrupt` if it is damaged. */
  static async open({ directory, nodeId, level }: LevelKvOptions): Promise<LevelKv> {
    return new LevelKv(await KvState.open(await openLevelRowDb(directory, level)), nodeId);
  }

  async get(key: Uint8Array, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    checkKey(key);
    checkRead(options);
    return this.state.get(key, options);
  }

  async range(range: KeyRange, options: RangeOptions = {}): Promise<RangePage> {
    checkRangeRead(range, options);
    return this.state.range(range, options);
  }

  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkRange(range);
    checkRead(options);
    return this.state.count(range, options);
  }

  async txn(txn: Txn): Promise<TxnResult> {
    checkTxn(txn);
    const result = await this.#writes.add({ kind: 'txn', txn }, txnBytes(txn));
    return result!;
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    checkWatch(range, options);
    return yield* watchState(this.state, range, options);
  }

  async compact(revision: number): Promise<void> {
    checkRevision(revision);
    await this.#writes.add({ kind: 'compact', revision }, metadataLimits.kvOperationBytes);
  }

  async status(): Promise<KvStatus> {
    this.state.refuseWhenClosed();
    const { revision, appliedIndex } = this.state;
    return {
      engine: 'level',
      nodeId: this.nodeId,
      role: 'leader',
      term: 1,
      leaderId: this.nodeId,
      commitIndex: appliedIndex,
      appliedIndex,
      revision,
      peers: [],
    };
  }

  async close(): Promise<void> {
    await this.#writes.close();
    await this.state.close();
  }

  async #apply(batch: readonly Pending[]): Promise<void> {
    const first = this.state.appliedIndex + 1;
    const entries = batch.map(({ request: { command } }, i): KvEntry => ({ index: first + i, command }));
    const outcomes = await this.state.apply(entries);
    for (const [i, outcome] of outcomes.entries()) {
      const { resolve, reject } = batch[i]!;
      if (outcome instanceof CairnError) reject(outcome);
      else resolve(outcome);
    }
    if (outcomes.length < batch.length) await this.#apply(batch.slice(outcomes.length));
  }
}
