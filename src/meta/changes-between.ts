// Replays the changes of all keys between two revisions, for callers that need to catch up.

import type { Clock } from '../base/clock.js';
import { CairnError, errorCode } from '../base/errors.js';
import { everyKey, textKey } from './keys.js';
import type { KvStore, WatchBatch } from './kv.js';

/** Written only to make a change that watches can see. */
const seenKey = textKey('retain/seen');
/** A revision that a watch has not reached after this long is attributed to another user of a shared etcd. */
const foreignRevisionMilliseconds = 500;

/**
 * Yields all changes from revision `from` to `to`, inclusive, and possibly a few later ones. The store must already
 * have reached `to`. Throws `out_of_range` if that history has been compacted, and `unavailable` if the store goes
 * down meanwhile.
 */
export async function* changesBetween(
  kv: Pick<KvStore, 'watch' | 'txn'>,
  clock: Pick<Clock, 'after'>,
  from: number,
  to: number,
): AsyncGenerator<WatchBatch> {
  let cancel = () => {};
  // A watch would wait for as long as an outage lasts, whereas a write times out.
  const outage = new AbortController();
  const onFailed = (error: unknown) => errorCode(error) === 'unavailable' && outage.abort(error);
  // In a shared etcd, `to` may be another application's revision, which a watch of Cairn's keys never reports.
  const makeChange = () => {
    cancel = clock.after(foreignRevisionMilliseconds, () => {
      kv.txn({ success: [{ kind: 'put', key: seenKey, value: new Uint8Array(0) }] }).catch(onFailed);
      makeChange();
    });
  };
  makeChange();
  try {
    for await (const batch of kv.watch(everyKey, { from, signal: outage.signal })) {
      yield batch;
      if (batch.revision >= to) return;
    }
    throw new CairnError('unavailable', 'the watch of the metadata ended early');
  } catch (error) {
    throw outage.signal.reason ?? error;
  } finally {
    cancel();
  }
}
