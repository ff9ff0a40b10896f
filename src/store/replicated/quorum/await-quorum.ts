// Calls several nodes concurrently and waits for a quorum, and then gives the stragglers a grace period.

import { setMaxListeners } from 'node:events';
import { type Clock, nextTurn } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { tooSlow } from '../peers/node-stores.js';

/** Once a quorum is durable, a write waits as long again for the remaining replicas, within these bounds. */
export const replicaTimeoutMilliseconds = { least: 200, most: 5000 } as const;

export interface NodeCall<T> {
  readonly nodeId: string;
  /** Must settle promptly when the signal aborts. */
  run(signal: AbortSignal): Promise<T>;
}

export interface Outcomes<T> {
  readonly done: ReadonlyMap<string, T>;
  readonly failed: ReadonlyMap<string, unknown>;
}

/**
 * - `open`: the outcome is undecided, so keep waiting.
 * - `enough`: there is a quorum, so the grace period starts.
 * - `over`: the remaining calls cannot change the outcome, and are canceled immediately.
 */
export type Verdict = 'enough' | 'over' | 'open';

const notNeeded = new CairnError('canceled', 'canceled because the other replicas have decided the outcome');

/** Calls `judge` at the start, and whenever a call has settled while others are pending. Never rejects. */
export async function awaitQuorum<T>(
  attempts: readonly NodeCall<T>[],
  judge: (outcomes: Outcomes<T>) => Verdict,
  clock: Pick<Clock, 'after' | 'monotonic'>,
  signal?: AbortSignal,
): Promise<Outcomes<T>> {
  const done = new Map<string, T>();
  const failed = new Map<string, unknown>();
  const stopping = new AbortController();
  // Every attempt listens to it.
  setMaxListeners(0, stopping.signal);
  const stop = () => stopping.abort(signal?.reason);
  signal?.addEventListener('abort', stop);
  if (signal?.aborted) stop();
  const began = clock.monotonic();
  let cancel: (() => void) | undefined;
  const evaluate = () => {
    if (done.size + failed.size === attempts.length) return;
    const verdict = judge({ done, failed });
    if (verdict === 'over') stopping.abort(notNeeded);
    if (verdict !== 'enough' || cancel !== undefined) return;
    // The grace period is as long as the quorum took, within limits.
    const { least, most } = replicaTimeoutMilliseconds;
    const grace = Math.min(Math.max(clock.monotonic() - began, least), most);
    // Wait one more event loop turn: if this process was busy, responses may have arrived meanwhile.
    cancel = clock.after(grace, () => nextTurn(() => stopping.abort(tooSlow)));
  };
  evaluate();
  await Promise.all(
    attempts.map(async ({ nodeId, run }) => {
      try {
        done.set(nodeId, await run(stopping.signal));
      } catch (error) {
        failed.set(nodeId, error);
      }
      evaluate();
    }),
  );
  cancel?.();
  signal?.removeEventListener('abort', stop);
  return { done, failed };
}

/** Combines the verdicts of a batch: `open` if any is open, else `enough` if any is enough, else `over`. */
export function verdictOnAll(count: number, verdictAt: (index: number) => Verdict): Verdict {
  let all: Verdict = 'over';
  for (let index = 0; index < count; index++) {
    const verdict = verdictAt(index);
    if (verdict === 'open') return 'open';
    if (verdict === 'enough') all = 'enough';
  }
  return all;
}
