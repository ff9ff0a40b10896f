// An etcd watch that survives connection loss and leader changes: it resumes on the next member after the last
// delivered revision, and retries indefinitely. It fails with `out_of_range` if that revision has been compacted. It
// requires a leader, since a partitioned member would otherwise stay silent forever.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { unlessCanceled } from '../../base/async/interruptible.js';
import { CairnError, type CairnError as Failure } from '../../base/errors.js';
import type { WatchRequestSchema, WatchResponse } from '../../gen/etcd/etcdserverpb_pb.js';
import { compareKeys } from '../keys.js';
import type { KeyRange, KvEvent, WatchBatch, WatchOptions } from '../kv.js';
import { type EtcdClient, type EtcdConnection, type EtcdLogin, etcdError } from './etcd-client.js';
import { etcdRange, kvEvent } from './etcd-messages.js';

export async function* watchEtcd(
  client: EtcdClient,
  prefix: Uint8Array,
  range: KeyRange,
  { from, signal, endsWhenCutOff = false, tellsProgress = false }: WatchOptions,
): AsyncGenerator<WatchBatch, never> {
  const throwIfEnded = () => {
    if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
    client.refuseWhenClosed();
  };
  let next = from;
  for (let failures = 0; ; failures++) {
    throwIfEnded();
    const { connection } = client;
    const stop = new AbortController();
    const end = () => stop.abort();
    signal?.addEventListener('abort', end);
    client.closing.addEventListener('abort', end);
    // A member confirms a watch immediately. Pings cannot replace this timeout: a connection that closes before the
    // call starts does not fail it.
    const cancelTimeout = client.afterAttemptTimeout(end);
    let login: EtcdLogin | undefined;
    try {
      login = await unlessCanceled(client.login(), signal);
      for await (const { batches, seen } of readStream(connection, login, prefix, range, next, stop.signal)) {
        cancelTimeout();
        failures = 0;
        for (const batch of batches) {
          // A member that restores a snapshot from its leader redelivers events (etcd issue 15271).
          if (batch.revision < next) continue;
          throwIfEnded();
          yield batch;
          next = batch.revision + 1;
        }
        if (seen < next) continue;
        if (tellsProgress) yield { revision: seen, events: [] };
        next = seen + 1;
      }
    } catch (error) {
      throwIfEnded();
      const failure = etcdError(error);
      const isRejected = client.discardIfRejected(login, failure);
      if (isRejected && failures === 0) continue;
      if (!isRejected && !isTransient(failure)) throw failure;
      client.failOver(connection);
      if (endsWhenCutOff) throw failure;
    } finally {
      cancelTimeout();
      end();
      signal?.removeEventListener('abort', end);
      client.closing.removeEventListener('abort', end);
    }
    await client.pause(failures);
  }
}

function isTransient({ code }: Failure): boolean {
  return code === 'unavailable' || code === 'timeout' || code === 'overloaded';
}

/** The batches that one response completes, and the revision up to which the watch is known to be complete. */
interface Progress {
  readonly batches: readonly WatchBatch[];
  readonly seen: number;
}

async function* readStream(
  connection: EtcdConnection,
  login: EtcdLogin,
  prefix: Uint8Array,
  range: KeyRange,
  from: number,
  signal: AbortSignal,
): AsyncGenerator<Progress> {
  // etcd allows a watch to start at the compacted revision itself, although that revision's deletions may be gone. So
  // start one revision earlier, which etcd rejects in that case. Never request 0, which means the current revision.
  const startRevision = BigInt(Math.max(1, from - 1));
  const create = { ...etcdRange(prefix, range), startRevision, progressNotify: true, fragment: true };
  const assembler = new BatchAssembler(prefix, from);
  for await (const response of connection.watch.watch(sendOnce(create, signal), {
    signal,
    headers: { hasleader: 'true', ...login },
  })) {
    if (response.compactRevision > 0n) {
      throw new CairnError('out_of_range', `revision ${from} has been compacted`);
    }
    if (response.canceled) throw new CairnError('unavailable', `etcd ended the watch: ${response.cancelReason}`);
    yield assembler.add(response);
  }
}

type WatchCreate = Extract<
  NonNullable<MessageInitShape<typeof WatchRequestSchema>['requestUnion']>,
  { case: 'createRequest' }
>['value'];

/** Sends one request and keeps the stream open, because etcd ends a watch when its request stream ends. */
async function* sendOnce(
  value: WatchCreate,
  signal: AbortSignal,
): AsyncGenerator<MessageInitShape<typeof WatchRequestSchema>> {
  yield { requestUnion: { case: 'createRequest', value } };
  if (signal.aborted) return;
  await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
}

/** Reassembles revisions that etcd has split into fragments. */
class BatchAssembler {
  #open: { revision: number; events: KvEvent[] } | undefined;

  constructor(
    private readonly prefix: Uint8Array,
    private readonly from: number,
  ) {}

  add(response: WatchResponse): Progress {
    const batches: WatchBatch[] = [];
    for (const message of response.events) {
      const event = kvEvent(this.prefix, message);
      const revision = event?.kind === 'put' ? event.item.revision : (event?.revision ?? 0);
      if (event === undefined || revision < this.from) continue;
      if (this.#open?.revision !== revision) {
        this.#closeInto(batches);
        this.#open = { revision, events: [] };
      }
      this.#open.events.push(event);
    }
    if (!response.fragment) this.#closeInto(batches);
    // An empty response is a progress notification. The first response is not: older changes may still follow it.
    const isProgress = response.events.length === 0 && !response.created && !response.fragment;
    return { batches, seen: isProgress ? Number(response.header?.revision ?? 0n) : 0 };
  }

  #closeInto(batches: WatchBatch[]): void {
    if (this.#open === undefined) return;
    this.#open.events.sort((a, b) => compareKeys(keyOf(a), keyOf(b)));
    batches.push(this.#open);
    this.#open = undefined;
  }
}

function keyOf(event: KvEvent): Uint8Array {
  return event.kind === 'put' ? event.item.key : event.key;
}
