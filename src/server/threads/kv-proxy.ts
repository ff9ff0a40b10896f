// Metadata that another thread keeps, used over a link. A watch sends one batch each time it is asked, so a slow watcher holds
// up nothing else.

import { CairnError } from '../../base/errors.js';
import type { KeyRange, KvStore, RangeOptions, ReadOptions, Txn, WatchBatch, WatchOptions } from '../../meta/kv.js';
import type { Handlers, ThreadLink } from './channel.js';

interface OpenWatch {
  readonly batches: AsyncIterator<WatchBatch>;
  readonly end: AbortController;
}

/** Serves the other thread's requests from this store. `gone` aborts when that thread has died, and ends its watches. */
export function kvHandlers(kv: KvStore, gone?: AbortSignal): Handlers {
  const watches = new Map<number, OpenWatch>();
  gone?.addEventListener('abort', () => {
    for (const { end } of watches.values()) end.abort();
  });
  let nextId = 0;
  return {
    get: ({ key, options }: { key: Uint8Array; options: ReadOptions }) => kv.get(key, options),
    range: ({ range, options }: { range: KeyRange; options: RangeOptions }) => kv.range(range, options),
    count: ({ range, options }: { range: KeyRange; options: ReadOptions }) => kv.count(range, options),
    txn: (txn: Txn) => kv.txn(txn),
    compact: (revision: number) => kv.compact(revision),
    status: () => kv.status(),
    watchOpen({ range, ...options }: Omit<WatchOptions, 'signal'> & { range: KeyRange }) {
      const end = new AbortController();
      const batches = kv.watch(range, { ...options, signal: end.signal })[Symbol.asyncIterator]();
      watches.set(nextId, { batches, end });
      return nextId++;
    },
    watchNext: async (id: number) => (await watches.get(id)!.batches.next()).value,
    watchClose(id: number) {
      watches.get(id)?.end.abort();
      watches.delete(id);
    },
  };
}

/** The store as the asking thread uses it. The thread that keeps the store closes it. */
export function linkedKv(link: ThreadLink): Omit<KvStore, 'close'> {
  return {
    get: (key, options = {}) => link.ask('get', { key, options }),
    range: (range, options = {}) => link.ask('range', { range, options }),
    count: (range, options = {}) => link.ask('count', { range, options }),
    txn: (txn) => link.ask('txn', txn),
    compact: (revision) => link.ask('compact', revision),
    status: () => link.ask('status', undefined),
    watch: (range, options) => watch(link, range, options),
  };
}

async function* watch(
  link: ThreadLink,
  range: KeyRange,
  { signal, ...options }: WatchOptions,
): AsyncGenerator<WatchBatch, never> {
  refuseCanceled(signal);
  const id = await link.ask<number>('watchOpen', { range, ...options });
  // The other thread then ends the watch, which also ends the `watchNext` that is waiting for an answer.
  const close = () => link.tell('watchClose', id);
  signal?.addEventListener('abort', close);
  try {
    for (;;) {
      refuseCanceled(signal);
      yield await link.ask<WatchBatch>('watchNext', id);
    }
  } finally {
    signal?.removeEventListener('abort', close);
    close();
  }
}

function refuseCanceled(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
}
