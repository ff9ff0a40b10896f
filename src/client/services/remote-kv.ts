// A `KvStore` over MetaService, for admins. Unlike a local engine, it limits all reads of a transaction together to one
// page, and sets `more` if they are truncated. Frequent calls bypass the Connect client, whose overhead equals the
// server's processing time. Once started, a watch reconnects indefinitely and resumes where it left off.

import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { backoff } from '../../base/async/backoff.js';
import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { envelopeOf } from '../../base/network/envelope.js';
import {
  type MetaCompareSchema,
  MetaComparison,
  type MetaEvent,
  type MetaItem,
  type MetaOperationSchema,
  type MetaRangeSchema,
  type MetaResult,
  MetaRole,
  MetaService,
} from '../../gen/cairn/v1/meta_service_pb.js';
import {
  checkKey,
  checkRange,
  checkRangeRead,
  checkRead,
  checkRevision,
  checkTxn,
  checkWatch,
} from '../../meta/check-txn.js';
import type {
  Compare,
  KeyRange,
  KeyValue,
  KvEvent,
  KvStatus,
  KvStore,
  NodeRole,
  Operation,
  OperationResult,
  PageOptions,
  RangeOptions,
  RangePage,
  ReadOptions,
  Txn,
  TxnResult,
  WatchBatch,
  WatchOptions,
} from '../../meta/kv.js';
import { PendingCalls } from '../pending-calls.js';
import type { Call } from '../transport/blob-connection.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import type { ReconnectionDeps } from '../transport/reconnection.js';

/** The connections to the server. The caller closes them. */
export interface RemoteKvDeps extends ReconnectionDeps {
  readonly transport: Transport;
  readonly call: Call;
  /** Makes `range` also return accounts, including their password hashes. Backups need this. */
  readonly withAccounts?: boolean | undefined;
}

const { getKey, rangeKeys, commitTxn } = MetaService.method;

export class RemoteKv implements KvStore {
  readonly #service: Client<typeof MetaService>;
  readonly #deps: RemoteKvDeps;
  readonly #closing = new AbortController();

  constructor(deps: RemoteKvDeps) {
    this.#deps = deps;
    this.#service = createClient(MetaService, deps.transport);
  }

  async get(key: Uint8Array, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    checkKey(key);
    checkRead(options);
    try {
      const { item } = await this.#unary(getKey, { key, ...readFields(options) });
      return item && fromItem(item);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'not_found') return undefined;
      throw error;
    }
  }

  async range(range: KeyRange, options: RangeOptions = {}): Promise<RangePage> {
    checkRangeRead(range, options);
    const { withAccounts = false } = this.#deps;
    const request = { range: toRange(range), ...pageFields(options), ...readFields(options), withAccounts };
    const { items, more, revision } = await this.#unary(rangeKeys, request);
    return { items: items.map(fromItem), more, revision: Number(revision) };
  }

  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkRange(range);
    checkRead(options);
    const request = { range: toRange(range), ...readFields(options) };
    return Number((await this.#called(this.#service.countKeys(request, this.#call()))).count);
  }

  async txn(txn: Txn): Promise<TxnResult> {
    checkTxn(txn);
    const { compares = [], success, failure = [] } = txn;
    const request = {
      compares: compares.map(toCompare),
      success: success.map(toOperation),
      failure: failure.map(toOperation),
    };
    const { succeeded, revision, results } = await this.#unary(commitTxn, request);
    const branch = succeeded ? success : failure;
    return {
      succeeded,
      revision: Number(revision),
      results: results.map((result, i) => fromResult(branch[i]!, result)),
    };
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    checkWatch(range, options);
    const { signal, release } = (this.#deps.pending ?? new PendingCalls()).link(options.signal);
    try {
      return yield* this.#watch(range, { ...options, signal });
    } finally {
      release();
    }
  }

  async *#watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    const { signal, endsWhenCutOff = false, tellsProgress = false } = options;
    let next = options.from;
    let hasBegun = false;
    let failures = 0;
    const begun = () => {
      hasBegun = true;
    };
    for (;;) {
      try {
        for await (const batch of this.#watchOnce(range, next, signal, begun)) {
          const isProgress = batch.events.length === 0;
          // The first response only reports the starting revision.
          if (isProgress && batch.revision < next) continue;
          if (!isProgress || tellsProgress) yield batch;
          next = batch.revision + 1;
          failures = 0;
        }
        throw new CairnError('unavailable', 'the server is shutting down');
      } catch (error) {
        const failure = this.#failure(error, signal);
        // Do not retry if the server was never reached: the address may be wrong.
        const mayResume = hasBegun && !endsWhenCutOff && !this.#closing.signal.aborted;
        if (!mayResume || !isBrokenConnection(failure)) throw failure;
      }
      await sleep(this.#deps.clock, backoff(failures++, metadataLimits.kvRetryMilliseconds, this.#deps.random), signal);
    }
  }

  async *#watchOnce(
    range: KeyRange,
    from: number,
    signal: AbortSignal | undefined,
    begun: () => void,
  ): AsyncGenerator<WatchBatch> {
    const stop = new AbortController();
    const ended = AbortSignal.any([stop.signal, this.#closing.signal, ...(signal ? [signal] : [])]);
    try {
      if (ended.aborted) throw new CairnError('canceled', 'the watch was canceled');
      const request = { range: toRange(range), from: BigInt(from), withProgress: true };
      let events: KvEvent[] = [];
      for await (const message of this.#service.watchKeys(request, { signal: ended, onHeader: begun })) {
        events.push(...message.events.map(fromEvent));
        if (message.more) continue;
        yield { revision: Number(message.revision), events };
        events = [];
      }
    } finally {
      stop.abort();
    }
  }

  async compact(revision: number): Promise<void> {
    checkRevision(revision);
    await this.#called(this.#service.compactHistory({ revision: BigInt(revision) }, this.#call()));
  }

  async status(): Promise<KvStatus> {
    const status = await this.#called(this.#service.getMetaStatus({}, this.#call()));
    return {
      engine: status.engine as KvStatus['engine'],
      nodeId: status.nodeId,
      role: roles[status.role] ?? 'follower',
      term: Number(status.term),
      leaderId: status.leaderId === '' ? undefined : status.leaderId,
      commitIndex: Number(status.commitIndex),
      appliedIndex: Number(status.appliedIndex),
      revision: Number(status.revision),
      peers: status.peers.map((peer) => ({
        nodeId: peer.nodeId,
        address: peer.address,
        nextIndex: Number(peer.nextIndex),
        matchIndex: Number(peer.matchIndex),
      })),
    };
  }

  async close(): Promise<void> {
    this.#closing.abort();
  }

  /** Makes a unary call without the Connect client. */
  async #unary<Input extends DescMessage, Output extends DescMessage>(
    { name, input, output }: { readonly name: string; readonly input: Input; readonly output: Output },
    request: MessageInitShape<Input>,
  ): Promise<MessageShape<Output>> {
    const envelope = envelopeOf(toBinary(input, create(input, request)));
    const response = this.#deps.call(`/${MetaService.typeName}/${name}`, envelope, this.#closing.signal);
    return fromBinary(output, await this.#called(response));
  }

  #call() {
    return { signal: this.#closing.signal };
  }

  async #called<T>(response: Promise<T>): Promise<T> {
    try {
      return await response;
    } catch (error) {
      throw this.#failure(error, undefined);
    }
  }

  #failure(error: unknown, signal: AbortSignal | undefined): CairnError {
    if (this.#closing.signal.aborted)
      return new CairnError('unavailable', 'the metadata store is closed', { cause: error });
    return toCairnError(error, signal);
  }
}

const roles: Readonly<Partial<Record<MetaRole, NodeRole>>> = {
  [MetaRole.LEADER]: 'leader',
  [MetaRole.FOLLOWER]: 'follower',
  [MetaRole.CANDIDATE]: 'candidate',
  [MetaRole.LEARNER]: 'learner',
};

const comparisons = {
  '=': MetaComparison.EQUAL,
  '!=': MetaComparison.NOT_EQUAL,
  '<': MetaComparison.LESS,
  '>': MetaComparison.GREATER,
} as const;

const noBytes = new Uint8Array(0);

function readFields({ stale = false, revision = 0 }: ReadOptions) {
  return { stale, revision: BigInt(revision) };
}

function pageFields({ limit = metadataLimits.kvPageCountMax, after = noBytes, keysOnly = false }: PageOptions) {
  return { limit, after, keysOnly };
}

function toRange({ start, end }: KeyRange): MessageInitShape<typeof MetaRangeSchema> {
  return end === undefined ? { start } : { start, end };
}

function toCompare(compare: Compare): MessageInitShape<typeof MetaCompareSchema> {
  const of = { key: compare.key, is: comparisons[compare.is] };
  if (compare.target === 'value') return { ...of, target: { case: 'value', value: compare.value } };
  return { ...of, target: { case: compare.target, value: BigInt(compare.value) } };
}

function toOperation(operation: Operation): MessageInitShape<typeof MetaOperationSchema> {
  switch (operation.kind) {
    case 'put':
      return { operation: { case: 'put', value: { key: operation.key, value: operation.value } } };
    case 'delete':
      return { operation: { case: 'delete', value: { range: toRange(operation.range) } } };
    case 'range':
      return { operation: { case: 'read', value: { range: toRange(operation.range), ...pageFields(operation) } } };
  }
}

function fromItem({ key, value, createRevision, revision, version }: MetaItem): KeyValue {
  return {
    key,
    value,
    createRevision: Number(createRevision),
    revision: Number(revision),
    version: Number(version),
  };
}

function fromEvent({ item, deleted }: MetaEvent): KvEvent {
  const { key, revision } = item!;
  return deleted ? { kind: 'delete', key, revision: Number(revision) } : { kind: 'put', item: fromItem(item!) };
}

function fromResult(operation: Operation, { deleted, items, more }: MetaResult): OperationResult {
  if (operation.kind === 'put') return { kind: 'put' };
  if (operation.kind === 'delete') return { kind: 'delete', deleted: Number(deleted) };
  return { kind: 'range', items: items.map(fromItem), more };
}
