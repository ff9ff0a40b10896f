// Graceful shutdown of listeners: they stop accepting requests, calls in flight get a grace period, and the remaining
// calls are aborted.

import type { ProtocolListener } from '../api/listener/protocol-listener.js';
import { resultWithin } from '../base/async/result-within.js';
import type { Clock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { connectionLimits } from '../base/limits/connection.js';

/** The interval at which idle connections are closed. */
const stepMilliseconds = 20;

/**
 * Resolves when all connections are closed. Calls in flight get `milliseconds` to finish, and then a short time to
 * respond with `unavailable`.
 */
export async function drainListeners(
  listeners: readonly ProtocolListener[],
  shutdown: AbortController,
  clock: Clock,
  milliseconds: number,
): Promise<void> {
  let allClosed = false;
  for (const listener of listeners) listener.drain();
  const closed = Promise.all(listeners.map((listener) => listener.closed())).then(() => {
    allClosed = true;
  });
  const drainUntil = async (deadline: number) => {
    while (!allClosed && clock.monotonic() < deadline) {
      await resultWithin(clock, stepMilliseconds, closed);
      for (const listener of listeners) listener.drain();
    }
  };
  await drainUntil(clock.monotonic() + milliseconds);
  shutdown.abort(new CairnError('unavailable', 'the server is stopping'));
  await drainUntil(clock.monotonic() + Math.min(milliseconds, connectionLimits.abortGraceMillisecondsMax));
  for (const listener of listeners) listener.destroy();
  await closed;
}
