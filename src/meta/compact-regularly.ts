// Periodic compaction of the metadata's history. At the end of each interval, the revision that was current at its
// start becomes the oldest readable one.

import type { Clock } from '../base/clock.js';
import type { KvStore } from './kv.js';

/** Returns a function that stops it. `onError` receives failures; the next compaction makes up for them. */
export function compactRegularly(
  kv: Pick<KvStore, 'status' | 'compact'>,
  clock: Clock,
  intervalMilliseconds: number,
  onError: (error: unknown) => void,
): () => void {
  let isStopped = false;
  let cancel = () => {};
  let previous: number | undefined;
  const round = async () => {
    try {
      const { revision } = await kv.status();
      if (previous !== undefined && !isStopped) await kv.compact(previous);
      previous = revision;
    } catch (error) {
      if (!isStopped) onError(error);
    }
    schedule();
  };
  const schedule = () => {
    if (!isStopped) cancel = clock.after(intervalMilliseconds, () => void round());
  };
  schedule();
  return () => {
    isStopped = true;
    cancel();
  };
}
