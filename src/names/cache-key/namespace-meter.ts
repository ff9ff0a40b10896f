// Remembers the last measurement of the namespaces for the metrics, and renews it in the background. One measurement runs
// at a time, since each takes memory for every blob.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { NamespacesUsage } from './namespace-tally.js';
import type { Namespaces } from './namespaces.js';

export interface NamespaceMeterDeps {
  readonly namespaces: Pick<Namespaces, 'measure'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Returns the pause for one background measurement. */
  throttle(): () => Promise<void>;
  readonly onFailed: (error: unknown) => void;
}

export class NamespaceMeter {
  readonly #lock = new Semaphore(1);
  readonly #closing = new AbortController();
  #latest: NamespacesUsage | undefined;
  /** The namespaces that were cleared since the last measurement began. */
  readonly #cleared = new Set<string>();
  /** In monotonic time. */
  #dueAt = Number.NEGATIVE_INFINITY;
  /** While callers wait, a background measurement does not pause. */
  #callersCount = 0;

  constructor(private readonly deps: NamespaceMeterDeps) {}

  /** Undefined before the first measurement. */
  get latest(): NamespacesUsage | undefined {
    return this.#latest;
  }

  /** `within` is as in `Namespaces.measure`. Such a measurement is not remembered. */
  async measure(signal: AbortSignal, within?: readonly string[]): Promise<NamespacesUsage> {
    this.#callersCount++;
    try {
      const pause = () => nextTurn();
      if (within === undefined) return await this.#measure(signal, pause);
      return await this.#lock.run(() => this.deps.namespaces.measure({ signal, pause }, within));
    } finally {
      this.#callersCount--;
    }
  }

  /** Starts a background measurement if one is due. */
  refresh(): void {
    const { clock, throttle, onFailed } = this.deps;
    const { signal } = this.#closing;
    if (clock.monotonic() < this.#dueAt || signal.aborted) return;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const pause = throttle();
    this.#measure(signal, () => (this.#callersCount > 0 ? nextTurn() : pause()))
      .catch((error: unknown) => signal.aborted || onFailed(error))
      .finally(() => {
        this.#dueAt = clock.monotonic() + limits.namespaceMeasureMilliseconds;
      });
  }

  /** Reports the namespace as empty, and makes the next `refresh` measure again, unless one is running. */
  onCleared(namespace: string): void {
    if (this.#cleared.size < limits.namespacesMeasuredCountMax) this.#cleared.add(namespace);
    this.#latest &&= withEmpty(this.#latest, new Set([namespace]));
    if (this.#dueAt < Number.POSITIVE_INFINITY) this.#dueAt = Number.NEGATIVE_INFINITY;
  }

  #measure(signal: AbortSignal, pause: () => Promise<void>): Promise<NamespacesUsage> {
    return this.#lock.run(async () => {
      this.#cleared.clear();
      const usage = await this.deps.namespaces.measure({ signal, pause });
      this.#latest = withEmpty(usage, this.#cleared);
      return usage;
    });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#lock.run(async () => {});
  }
}

function withEmpty(usage: NamespacesUsage, cleared: ReadonlySet<string>): NamespacesUsage {
  const empty = { keys: 0, bytes: 0, aloneBytes: 0 };
  return {
    ...usage,
    namespaces: usage.namespaces.map((row) => (cleared.has(row.namespace) ? { ...row, ...empty } : row)),
  };
}
