// `KvStore` across the thread channel. The watcher pulls one batch at a time, so a slow watcher delays no other call.

import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRange, KvStore, RangeOptions, RangePage, WatchBatch, WatchOptions } from '../../meta/kv.js';
import type { Remote } from './channel.js';

/** A page with all keys and values in one array, because each typed array costs a buffer on both sides. */
interface PackedPage extends Omit<RangePage, 'items'> {
  readonly bytes: Uint8Array;
  readonly rows: readonly (readonly [
    keyBytes: number,
    valueBytes: number,
    createRevision: number,
    revision: number,
    version: number,
  ])[];
}

export interface KvService extends Omit<KvStore, 'range' | 'watch' | 'close'> {
  range(range: KeyRange, options?: RangeOptions): Promise<PackedPage>;
  /** Returns the id of the new watch. */
  openWatch(range: KeyRange, options: Omit<WatchOptions, 'signal'>): number;
  nextBatch(id: number): Promise<WatchBatch>;
  closeWatch(id: number): void;
}

/** `exited` aborts when the calling thread has died, which ends its watches. */
export function kvService(kv: KvStore, exited?: AbortSignal): KvService {
  const watches = new Map<number, { readonly batches: AsyncIterator<WatchBatch>; readonly end: AbortController }>();
  exited?.addEventListener('abort', () => {
    for (const { end } of watches.values()) end.abort();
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
    nextBatch: async (id) => (await watches.get(id)!.batches.next()).value,
    closeWatch(id) {
      watches.get(id)?.end.abort();
      watches.delete(id);
    },
  };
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
      // Closing the watch also ends a pending `nextBatch`. It fails only if the other thread has exited.
      const close = () => void remote.closeWatch(id).catch(() => {});
      signal?.addEventListener('abort', close);
      try {
        for (;;) {
          throwIfCanceled(signal);
          yield await remote.nextBatch(id);
        }
      } finally {
        signal?.removeEventListener('abort', close);
        close();
      }
    },
  };
}

function packed({ items, ...page }: RangePage): PackedPage {
  return {
    ...page,
    bytes: concatBytes(items.flatMap(({ key, value }) => [key, value])),
    rows: items.map((item) => [item.key.length, item.value.length, item.createRevision, item.revision, item.version]),
  };
}

function unpacked({ bytes, rows, ...page }: PackedPage): RangePage {
  let end = 0;
  const next = (length: number) => {
    end += length;
    return bytes.subarray(end - length, end);
  };
  const items = rows.map(([keyBytes, valueBytes, createRevision, revision, version]) => ({
    key: next(keyBytes),
    value: next(valueBytes),
    createRevision,
    revision,
    version,
  }));
  return { ...page, items };
}

function throwIfCanceled(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
}
