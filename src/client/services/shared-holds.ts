// Lets the concurrent uploads of one client share their holds. Over HTTP/1.1 a hold occupies a connection, so a hold for each
// upload could leave none for the uploads themselves. A hold protects the blobs of all calls, whichever call began it.

import { unlessCanceled } from '../../base/async/interruptible.js';
import type { ManagingClient } from '../managing-client.js';

/** New uploads join the newer hold, so the older one ends, and GC proceeds, even if uploads always overlap. */
const holdsCountMax = 2;

interface SharedHold {
  usersCount: number;
  readonly begun: Promise<unknown>;
  end(): void;
}

type HoldingClient = Pick<ManagingClient, 'retention'>;

const holdsByClient = new WeakMap<HoldingClient, Set<SharedHold>>();

/** Like `RetentionClient.holdParts`, but `signal` only cancels the wait. Call the result exactly once. */
export async function joinHold(client: HoldingClient, signal: AbortSignal | undefined): Promise<() => void> {
  const open = holdsByClient.get(client) ?? new Set();
  holdsByClient.set(client, open);
  const hold = open.size < holdsCountMax ? beginHold(client, open) : [...open].at(-1)!;
  hold.usersCount += 1;
  const leave = () => {
    if (--hold.usersCount === 0) hold.end();
  };
  try {
    await unlessCanceled(hold.begun, signal);
    return leave;
  } catch (error) {
    leave();
    throw error;
  }
}

function beginHold(client: HoldingClient, open: Set<SharedHold>): SharedHold {
  const ended = new AbortController();
  const end = () => {
    open.delete(hold);
    ended.abort();
  };
  const begun = client.retention().then((retention) => retention.holdParts({ signal: ended.signal, onLost: end }));
  begun.catch(end);
  const hold: SharedHold = { usersCount: 0, begun, end };
  open.add(hold);
  return hold;
}
