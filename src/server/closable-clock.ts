// The clock of one server. A pending timer keeps its callback in memory, and through that the whole server. Closing this clock
// cancels all its timers, so no component can outlive the server by forgetting one.

import type { Clock } from '../base/clock.js';
import { TransientMap } from '../base/memory/transient-map.js';

export interface ClosableClock extends Clock {
  /** Cancels the pending timers. Later ones never fire. */
  close(): void;
}

export function closableClock(clock: Clock): ClosableClock {
  const pending = new TransientMap<() => void>();
  let lastId = 0;
  let isClosed = false;
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    after(milliseconds, callback, keepsAlive) {
      if (isClosed) return () => {};
      const id = ++lastId;
      const fire = () => {
        pending.delete(id);
        callback();
      };
      const cancel = clock.after(milliseconds, fire, keepsAlive);
      pending.set(id, cancel);
      return () => {
        if (pending.delete(id)) cancel();
      };
    },
    close() {
      isClosed = true;
      for (const cancel of pending.values()) cancel();
      pending.clear();
    },
  };
}
