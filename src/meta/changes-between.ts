// Replays the changes of all keys between two revisions, for callers that need to catch up.

import type { Clock } from '../base/clock.js';
import { limits } from '../base/limits.js';
import { everyKey, textKey } from './keys.js';
import type { KvStore, WatchBatch } from './kv.js';

/** Written only to make a change that watches can see. */
const seenKey = textKey('retain/seen');

/**
 * Yields all changes from revision `from` to `to`, inclusive, and possibly a few later ones. The store must already
 * have reached `to`. Throws `out_of_range` if that history has been compacted.
 */
export async function* changesBetween(
  kv: Pick<KvStore, 'watch' | 'txn'>,
  clock: Pick<Clock, 'after'>,
  from: number,
  to: number,
): AsyncGenerator<WatchBatch> {
  let cancel = () => {};
  // In a shared etcd, `to` may be another application's revision, which a watch of Cairn's keys never reports.
  const makeChange = () => {
    cancel = clock.after(limits.foreignRevisionMilliseconds, () => {
      kv.txn({ success: [{ kind: 'put', key: seenKey, value: new Uint8Array(0) }] }).catch(() => {});
      makeChange();
    });
  };
  makeChange();
  try {
    for await (const batch of kv.watch(everyKey, { from })) {
      yield batch;
      if (batch.revision >= to) return;
    }
  } finally {
    cancel();
  }
}
