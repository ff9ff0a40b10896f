// `KvStore` across the thread channel. The watcher pulls a few batches at a time, so a slow watcher delays no other call.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRange, KeyValue, KvStore, RangeOptions, RangePage, WatchBatch, WatchOptions } from '../../meta/kv.js';
import type { Remote } from './channel.js';

/** Events that end the batches of one message. */
const sentEventsCountMax = 256;
const numbersPerRow = 5;

/** A page with all keys and values in one array, because each typed array costs a buffer on both sides. */
interface PackedPage extends Omit<RangePage, 'items'> {
  readonly bytes: Uint8Array;
  /** For each row: the lengths of its key and value, and its `createRevision`, `revision` and `version`. */
  readonly numbers: Float64Array;
}

export interface KvService extends Omit<KvStore, 'range' | 'watch' | 'close'> {
  range(range: KeyRange, options?: RangeOptions): Promise<PackedPage>;
  /** Returns the id of the new watch. */
  openWatch(range: KeyRange, options: Omit<WatchOptions, 'signal'>): number;
  /** Waits for one batch, and adds those that are ready with it. */
  nextBatches(id: number): Promise<WatchBatch[]>;
  closeWatch(id: number): void;
}

interface OpenWatch {
  readonly batches: AsyncIterator<WatchBatch>;
  readonly end: AbortController;
  /** A batch or a failure that the last message has left for the next. */
  pending?: Promise<IteratorResult<WatchBatch>> | undefined;
}

/** `exited` aborts when the calling thread has died, which ends its watches. */
export function kvService(kv: KvStore, exited?: AbortSignal): KvService {
  const watches = new Map<number, OpenWatch>();
  const closeWatch = (id: number) => {
    const watch = watches.get(id);
    watches.delete(id);
    watch?.end.abort();
    // A watch that waits for its reader does not see the signal.
    watch?.batches.return?.().catch(() => {});
  };
  exited?.addEventListener('abort', () => {
    for (const id of watches.keys()) closeWatch(id);
  });
  let nextId = 0;
  return {
    get: (...args) => kv.get(...args),
    range: (...args) => kv.range(...args).then(packed),
    count: (...args) => kv.count(...args),
    txn: (txn) => kv.txn(txn),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    openWatch(range, options) {
      const end = new AbortController();
      const batches = kv.watch(range, { ...options, signal: end.signal })[Symbol.asyncIterator]();
      watches.set(nextId, { batches, end });
      return nextId++;
    },
    nextBatches: (id) => readyBatches(watches.get(id)!),
    closeWatch,
  };
}

async function readyBatches(watch: OpenWatch): Promise<WatchBatch[]> {
  const ready: WatchBatch[] = [];
  let next: IteratorResult<WatchBatch> | undefined = await (watch.pending ?? watch.batches.next());
  const turnEnded = nextTurn(undefined);
  for (let eventsCount = 0; next !== undefined;) {
    ready.push(next.value);
    eventsCount += Math.max(1, next.value.events.length);
    watch.pending = eventsCount < sentEventsCountMax ? watch.batches.next() : undefined;
    next = await Promise.race([turnEnded, watch.pending?.catch(() => undefined)]);
  }
  return ready;
}

/** The proxy has no `close`: the thread that owns the store closes it. */
export function kvProxy(remote: Remote<KvService>): Omit<KvStore, 'close'> {
  const { get, range, count, txn, compact, status } = remote;
  return {
    get,
    range: (...args) => range(...args).then(unpacked),
    count,
    txn,
    compact,
    status,
    async *watch(keys, { signal, ...options }): AsyncGenerator<WatchBatch, never> {
      throwIfCanceled(signal);
      const id = await remote.openWatch(keys, options);
      // Closing the watch also ends a pending `nextBatches`. It fails only if the other thread has exited.
      const close = () => void remote.closeWatch(id).catch(() => {});
      signal?.addEventListener('abort', close);
      try {
        for (;;) {
          throwIfCanceled(signal);
          for (const batch of await remote.nextBatches(id)) {
            throwIfCanceled(signal);
            yield batch;
          }
        }
      } finally {
        signal?.removeEventListener('abort', close);
        close();
      }
    },
  };
}

function packed({ items, ...page }: RangePage): PackedPage {
  const pieces: Uint8Array[] = [];
  const numbers: number[] = [];
  for (const { key, value, createRevision, revision, version } of items) {
    pieces.push(key, value);
    numbers.push(key.length, value.length, createRevision, revision, version);
  }
  return { bytes: concatBytes(pieces), numbers: new Float64Array(numbers), ...page };
}

function unpacked({ bytes, numbers, ...page }: PackedPage): RangePage {
  let end = 0;
  const next = (length: number) => {
    end += length;
    return bytes.subarray(end - length, end);
  };
  const items: KeyValue[] = [];
  for (let at = 0; at < numbers.length; at += numbersPerRow) {
    items.push({
      key: next(numbers[at]!),
      value: next(numbers[at + 1]!),
      createRevision: numbers[at + 2]!,
      revision: numbers[at + 3]!,
      version: numbers[at + 4]!,
    });
  }
  return { items, ...page };
}

function throwIfCanceled(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
}
