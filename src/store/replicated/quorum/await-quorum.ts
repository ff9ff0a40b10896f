// Makes several copies of something at once, or asks several nodes, and waits until enough of them have answered; then for the others a
// while longer.

import { setMaxListeners } from 'node:events';
import { type Clock, nextTurn } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { tooSlow } from '../peers/node-stores.js';

export interface CopyAttempt<T> {
  readonly nodeId: string;
  /** Must settle soon after the signal is raised. */
  run(signal: AbortSignal): Promise<T>;
}

/** By the names of the nodes. */
export interface Copies<T> {
  readonly done: ReadonlyMap<string, T>;
  readonly failed: ReadonlyMap<string, unknown>;
}

/** `over` ends the attempts that are left at once: they would change nothing. */
export type Verdict = 'enough' | 'over' | 'open';

const notNeeded = new CairnError('canceled', 'the other nodes have decided');

/** `judge` is asked at the start, and after each attempt that has ended. Never rejects. */
export async function gatherCopies<T>(
  attempts: readonly CopyAttempt<T>[],
  judge: (copies: Copies<T>) => Verdict,
  clock: Pick<Clock, 'after' | 'monotonic'>,
  signal?: AbortSignal,
): Promise<Copies<T>> {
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
  const look = () => {
    if (done.size + failed.size === attempts.length) return;
    const verdict = judge({ done, failed });
    if (verdict === 'over') stopping.abort(notNeeded);
    if (verdict !== 'enough' || cancel !== undefined) return;
    // Whoever is slow without being broken gets as much time again as the others took.
    const { least, most } = limits.replicaTimeoutMilliseconds;
    const patience = Math.min(Math.max(clock.monotonic() - began, least), most);
    // If this process was busy, the answers that have come meanwhile are read first.
    cancel = clock.after(patience, () => nextTurn(() => stopping.abort(tooSlow)));
  };
  look();
  await Promise.all(
    attempts.map(async ({ nodeId, run }) => {
      try {
        done.set(nodeId, await run(stopping.signal));
      } catch (error) {
        failed.set(nodeId, error);
      }
      look();
    }),
  );
  cancel?.();
  signal?.removeEventListener('abort', stop);
  return { done, failed };
}

/** What so many verdicts come to. */
export function verdictOnAll(count: number, verdictAt: (index: number) => Verdict): Verdict {
  let all: Verdict = 'over';
  for (let index = 0; index < count; index++) {
    const verdict = verdictAt(index);
    if (verdict === 'open') return 'open';
    if (verdict === 'enough') all = 'enough';
  }
  return all;
}
