// Holds collectable blobs for the duration of a call. The call ends when the server drains, but the hold then stays
// until the process exits, because calls in flight still depend on it.

import type { Clock } from '../../../base/clock.js';
import type { ServingState } from '../../common/serving-state.js';
import { firstAborted } from '../call/until-aborted.js';
import { untilDone } from '../call/until-done.js';

export interface HoldBlobsDeps {
  /** Holds the collectable blobs found or stored from now on, or all of them. Returns a release function. */
  beginHold(ofAll: boolean): Promise<() => void>;
  readonly serving: ServingState;
  readonly clock: Pick<Clock, 'after'>;
}

/** Yields when the hold has begun, and then once a second as a keep-alive. */
export async function* holdBlobs(
  { beginHold, serving, clock }: HoldBlobsDeps,
  signal: AbortSignal,
  ofAll = false,
): AsyncGenerator<Record<string, never>> {
  const end = await beginHold(ofAll);
  const over = async () => {
    while (!signal.aborted && serving.status !== 'draining') await firstAborted([signal, serving.changed]);
  };
  try {
    yield {};
    for await (const _ of untilDone(over(), clock)) yield {};
  } finally {
    if (serving.status !== 'draining') end();
  }
}
