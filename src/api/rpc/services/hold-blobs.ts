// Holds parts for as long as a call goes on. When the server drains, the call ends, since no other can follow that needs the parts. What is
// under way still counts on them, so they are held until the process ends.

import type { Clock } from '../../../base/clock.js';
import type { ServingState } from '../../common/serving-state.js';
import { firstAborted } from '../call/until-aborted.js';
import { untilDone } from '../call/until-done.js';

export interface HoldPartsDeps {
  /** From now on parts stay that are found or stored, or all there are, until the returned function is called. */
  beginHold(ofAll: boolean): Promise<() => void>;
  readonly serving: ServingState;
  readonly clock: Pick<Clock, 'after'>;
}

/** Yields once the hold has begun, and then once a second, so that the caller knows of it. */
export async function* holdParts(
  { beginHold, serving, clock }: HoldPartsDeps,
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
