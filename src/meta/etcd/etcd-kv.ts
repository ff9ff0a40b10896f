// The metadata engine for an external etcd cluster (3.4 or later). Validation and page sizes match the other engines,
// and this class hides etcd's differences:
//   - A transaction's reads must see the state before its writes, so they are sent first.
//   - A page ends early when its values are large, whereas etcd would send them all.
//   - The keys of each delete are counted beforehand, in both branches. Keys added in between are deleted too.
// History compaction is left to the cluster's operators, since other applications may share it.

import { Batcher, type Queued } from '../../base/async/batcher.js';
import { type Clock, nextTurn } from '../../base/clock.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { checkKey, checkRange, checkRangeRead, checkRead, checkRevision, checkTxn, checkWatch } from '../check-txn.js';
import { textKey } from '../keys.js';
import type {
  KeyRange,
  KeyValue,
  KvStatus,
  KvStore,
  Operation,
  OperationResult,
  RangeOptions,
  RangePage,
  ReadOptions,
  Txn,
  TxnResult,
  WatchBatch,
  WatchOptions,
} from '../kv.js';
import { PageBuilder } from '../page-builder.js';
import { type EtcdAccess, EtcdClient } from './etcd-client.js';
import { etcdCompare, etcdOperation, etcdRead, keyValue, operationResult } from './etcd-messages.js';
import { etcdStatus } from './etcd-status.js';
import { watchEtcd } from './etcd-watch.js';

/** Longest prefix for Cairn's keys in etcd. */
const etcdPrefixBytesMax = 32;

export interface EtcdKvOptions {
  /** Members of one cluster, as `http://HOST:PORT`. The first that responds is used. */
  readonly endpoints: readonly string[];
  /** The prefix of Cairn's keys in etcd, 1 to 32 bytes. Other keys are neither read nor changed. */
  readonly prefix: string;
  readonly clock: Clock;
  readonly access?: EtcdAccess;
}

interface KeyRead {
  readonly key: Uint8Array;
  readonly stale: boolean;
}

export class EtcdKv implements KvStore {
  readonly #client: EtcdClient;
  readonly #prefix: Uint8Array;
  /** The reads of single keys in one turn of the event loop share a request. Batches do not wait for each other. */
  readonly #gets = new Batcher<KeyRead, KeyValue | undefined>({
    select: (queue) =>
      queue
        .filter(({ request }) => request.stale === queue[0]!.request.stale)
        .slice(0, metadataLimits.kvValuesReadCountMax),
    run: async (batch) => void this.#getAll(batch),
    schedule: nextTurn,
  });

  /** Connects with the first call. Throws `invalid_argument` for an endpoint or a prefix that is not valid. */
  constructor({ endpoints, prefix, clock, access }: EtcdKvOptions) {
    this.#prefix = textKey(prefix);
    if (prefix === '' || this.#prefix.length > etcdPrefixBytesMax) {
      throw new CairnError('invalid_argument', `the etcd prefix must be 1 to ${etcdPrefixBytesMax} bytes`);
    }
    this.#client = new EtcdClient(endpoints, clock, access);
  }

  async get(key: Uint8Array, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    checkKey(key);
    checkRead(options);
    if (options.revision !== undefined) return (await this.range({ start: key }, options)).items[0];
    return this.#gets.add({ key, stale: options.stale === true });
  }

  /** etcd serves a transaction that only reads without its log. Never rejects. */
  async #getAll(batch: readonly Queued<KeyRead, KeyValue | undefined>[]): Promise<void> {
    const success = batch.map(({ request: { key, stale } }) => ({
      request: {
        case: 'requestRange',
        value: etcdRead(this.#prefix, { start: key }, { limit: 1 }, { stale }),
      } as const,
    }));
    try {
      const { responses } = await this.#client.read((etcd, call) => etcd.kv.txn({ success }, call));
      for (const [at, { resolve }] of batch.entries()) {
        const { response } = responses[at]!;
        assert(response.case === 'responseRange', 'etcd responds to each read with a range');
        const [found] = response.value.kvs;
        resolve(found && keyValue(this.#prefix, found));
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
  }

  async range(range: KeyRange, options: RangeOptions = {}): Promise<RangePage> {
    checkRangeRead(range, options);
    const { limit = metadataLimits.kvPageCountMax } = options;
    for (let pageLimit = limit; ; pageLimit = Math.max(1, Math.floor(pageLimit / 8))) {
      const request = etcdRead(this.#prefix, range, { ...options, limit: pageLimit }, options);
      try {
        const { kvs, more, header } = await this.#client.read((etcd, call) => etcd.pages.range(request, call));
        const page = new PageBuilder(limit, more);
        for (const item of kvs) page.add(keyValue(this.#prefix, item));
        return { ...page.end(), revision: options.revision ?? Number(header!.revision) };
      } catch (error) {
        if (errorCode(error) !== 'too_large' || pageLimit === 1) throw error;
      }
    }
  }

  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkRange(range);
    checkRead(options);
    const request = { ...etcdRead(this.#prefix, range, { limit: 0 }, options), countOnly: true };
    const { count } = await this.#client.read((etcd, call) => etcd.kv.range(request, call));
    return Number(count);
  }

  async txn(txn: Txn): Promise<TxnResult> {
    checkTxn(txn);
    const { compares = [], success, failure = [] } = txn;
    await this.#refuseLargeDeletes([...success, ...failure]);
    const request = {
      compare: compares.map((compare) => etcdCompare(this.#prefix, compare)),
      success: readsFirst(success).map((i) => etcdOperation(this.#prefix, success[i]!)),
      failure: readsFirst(failure).map((i) => etcdOperation(this.#prefix, failure[i]!)),
    };
    const { succeeded, header, responses } = await this.#client.write((etcd, call) => etcd.kv.txn(request, call));
    const branch = succeeded ? success : failure;
    const results: OperationResult[] = [];
    for (const [at, i] of readsFirst(branch).entries())
      results[i] = operationResult(this.#prefix, branch[i]!, responses[at]!);
    return { succeeded, revision: Number(header!.revision), results };
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    checkWatch(range, options);
    return yield* watchEtcd(this.#client, this.#prefix, range, options);
  }

  async compact(revision: number): Promise<void> {
    checkRevision(revision);
    try {
      await this.#client.read((etcd, call) => etcd.kv.compact({ revision: BigInt(revision) }, call));
    } catch (error) {
      // An already compacted revision is fine; a future one is an error.
      if (errorCode(error) !== 'out_of_range' || revision > (await this.status()).revision) throw error;
    }
  }

  status(): Promise<KvStatus> {
    return etcdStatus(this.#client, this.#prefix);
  }

  async close(): Promise<void> {
    this.#client.close();
  }

  async #refuseLargeDeletes(operations: readonly Operation[]): Promise<void> {
    const counts = operations.map(async (operation) =>
      operation.kind === 'delete' && operation.range.end !== undefined ? this.count(operation.range) : 0,
    );
    if ((await Promise.all(counts)).some((count) => count > metadataLimits.kvDeletedCountMax)) {
      throw new CairnError('too_large', `a delete may remove at most ${metadataLimits.kvDeletedCountMax} keys`);
    }
  }
}

/** Indexes of the operations in the order in which they are sent: reads first. */
function readsFirst(operations: readonly Operation[]): number[] {
  const isRead = (i: number) => operations[i]!.kind === 'range';
  const indexes = [...operations.keys()];
  return [...indexes.filter(isRead), ...indexes.filter((i) => !isRead(i))];
}
