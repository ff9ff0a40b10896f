// Remembers the last measurement of the namespaces for the metrics, and renews it in the background. Callers are served
// one at a time, since each measurement takes memory for every blob.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { taskLimits } from '../../base/limits/task.js';
import type { ForEachPage, KeyReader, KeyScan } from './key-scan.js';
import type { NamespacesUsage, NamespaceTally } from './namespace-tally.js';
import type { MeasureOptions, Namespaces } from './namespaces.js';

/** The pause between two measurements of the namespaces for the metrics. */
const namespaceMeasureMilliseconds = 3_600_000;

export interface NamespaceMeterDeps {
  readonly namespaces: Pick<Namespaces, 'measure'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly scan: Pick<KeyScan, 'add' | 'wake' | 'hurry'>;
}

export class NamespaceMeter {
  readonly #lock = new Semaphore(1);
  #latest: NamespacesUsage | undefined;
  /** The namespaces that were cleared since the last measurement began. */
  readonly #cleared = new Set<string>();
  /** When the last background measurement becomes too old, and when the next one is due. In monotonic time. */
  #staleAt = Number.NEGATIVE_INFINITY;
  #dueAt = Number.POSITIVE_INFINITY;

  constructor(private readonly deps: NamespaceMeterDeps) {
    deps.scan.add({ dueAt: () => this.#dueAt, read: (forEachPage) => this.#renew(forEachPage) });
  }

  /** Undefined before the first measurement. */
  get latest(): NamespacesUsage | undefined {
    return this.#latest;
  }

  /** A measurement with options is not remembered. */
  measure(signal: AbortSignal, options: MeasureOptions): Promise<NamespaceTally> {
    const { namespaces, scan } = this.deps;
    let usage: Promise<NamespaceTally> | undefined;
    const reader: KeyReader = {
      dueAt: () => (usage === undefined ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY),
      read: async (forEachPage) => {
        const untilCanceled: ForEachPage = (visit) =>
          forEachPage(async (page) => {
            throwIfCanceled(signal);
            await visit(page);
          });
        const isPlain = options.within === undefined && options.splitBy === undefined;
        usage = isPlain ? this.#measure(untilCanceled) : namespaces.measure(untilCanceled, options);
        await usage;
      },
    };
    return this.#lock.run(async () => {
      const remove = scan.add(reader);
      await scan.hurry(reader).finally(remove);
      if (usage === undefined) throw new CairnError('unavailable', 'the server is stopping');
      return usage;
    });
  }

  /** Starts a background measurement if the last one is too old. */
  refresh(): void {
    const now = this.deps.clock.monotonic();
    if (now < this.#staleAt) return;
    this.#staleAt = Number.POSITIVE_INFINITY;
    this.#dueAt = now;
    this.deps.scan.wake();
  }

  /** Makes the next `refresh` measure again, unless one is running. Until then, it reports `emptied` as empty. */
  onCleared(emptied: string | undefined): void {
    if (emptied !== undefined) {
      if (this.#cleared.size < gatewayLimits.namespacesMeasuredCountMax) this.#cleared.add(emptied);
      this.#latest &&= withEmpty(this.#latest, new Set([emptied]));
    }
    if (this.#staleAt < Number.POSITIVE_INFINITY) this.#staleAt = Number.NEGATIVE_INFINITY;
  }

  async #renew(forEachPage: ForEachPage): Promise<void> {
    const { clock } = this.deps;
    this.#dueAt = Number.POSITIVE_INFINITY;
    try {
      await this.#measure(forEachPage);
      this.#staleAt = clock.monotonic() + namespaceMeasureMilliseconds;
    } catch (error) {
      this.#dueAt = clock.monotonic() + taskLimits.taskSlowRetryMilliseconds;
      throw error;
    }
  }

  async #measure(forEachPage: ForEachPage): Promise<NamespaceTally> {
    this.#cleared.clear();
    const tally = await this.deps.namespaces.measure(forEachPage);
    this.#latest = withEmpty(tally.read(), this.#cleared);
    return tally;
  }
}

function withEmpty(usage: NamespacesUsage, cleared: ReadonlySet<string>): NamespacesUsage {
  const empty = { keys: 0, bytes: 0, aloneBytes: 0 };
  return {
    ...usage,
    namespaces: usage.namespaces.map((row) => (cleared.has(row.namespace) ? { ...row, ...empty } : row)),
  };
}
