// The time that the nodes of a deployment agree on, so that one wrong clock neither dates nor expires anything. Each node
// reads the clocks of a few others, and continues these readings on its monotonic clock. A jump of its own clock is
// therefore outvoted at once. A node without peers has only its own clock.

import { resultWithin } from '../base/async/result-within.js';
import type { AgreedTime, Clock } from '../base/clock.js';
import { errorCode } from '../base/errors.js';
import { healthLimits } from '../base/limits/health.js';
import type { ClusterNode } from './node-rows.js';

const readingIntervalMilliseconds = 10_000;
const readingMillisecondsMax = 1000;
const askedNodesCountMax = 4;

export interface ClockPeers {
  others(): readonly Pick<ClusterNode, 'nodeId' | 'isOnline'>[];
  /** Calls back when `others` may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
  /** In Unix milliseconds. Rejects with `unimplemented` if the node's release lacks the call. */
  timeOf(nodeId: string, signal: AbortSignal): Promise<number>;
}

const areClose = (a: number, b: number) => Math.abs(a - b) <= healthLimits.clockSkewMillisecondsMax;

export class AgreedClock {
  /** The clocks of the nodes that have responded last time, as offsets from the monotonic clock. */
  #offsets: readonly number[] = [];
  /** The offset on which two clocks last agreed. */
  #confirmed: number | undefined;
  /** Whether there may be a clock that this node could not read. */
  #lacksReadings = true;
  readonly #closed = new AbortController();

  constructor(private readonly clock: Pick<Clock, 'now' | 'monotonic' | 'after'>) {}

  /** See `Clock.agreed`. A time within the tolerated skew of this node's own is replaced by that. */
  read(): AgreedTime {
    const [own, monotonic] = [this.clock.now(), this.clock.monotonic()];
    const timeAt = (offset: number) => (areClose(monotonic + offset, own) ? own : Math.round(monotonic + offset));
    const confirmed = this.#confirmed === undefined ? undefined : timeAt(this.#confirmed);
    if (this.#offsets.length === 0) {
      const other = confirmed ?? (this.#lacksReadings ? 0 : own);
      return { now: Math.max(own, other), earliest: Math.min(own, other) };
    }
    const times = [own, ...this.#offsets.map(timeAt)].sort((a, b) => a - b);
    const [lower, upper] = [times[(times.length - 1) >> 1]!, times[times.length >> 1]!];
    // In a tie, the clock that has not jumped dates. If that is unknown, a late date is the one that expires nothing.
    return { now: confirmed !== undefined && areClose(confirmed, lower) ? lower : upper, earliest: lower };
  }

  /** Reads the other clocks until `close`. Resolves after the first round. */
  async follow(peers: ClockPeers): Promise<void> {
    let [isReading, isDueAgain, cancel] = [false, false, () => {}];
    const readAll = async () => {
      isDueAgain = true;
      if (isReading) return;
      isReading = true;
      cancel();
      while (isDueAgain && !this.#closed.signal.aborted) {
        isDueAgain = false;
        await this.#readOthers(peers);
      }
      isReading = false;
      if (!this.#closed.signal.aborted && peers.others().length > 0)
        cancel = this.clock.after(readingIntervalMilliseconds, () => void readAll());
    };
    const unsubscribe = peers.onChange(() => void readAll());
    this.#closed.signal.addEventListener('abort', () => {
      unsubscribe();
      cancel();
    });
    await readAll();
  }

  /** Never rejects. */
  async #readOthers(peers: ClockPeers): Promise<void> {
    const { clock } = this;
    // A coordinator with a wrong clock rejects all heartbeats, and takes the other nodes for offline.
    const others = peers.others().toSorted((a, b) => Number(b.isOnline) - Number(a.isOnline));
    const late = new AbortController();
    const offsets: number[] = [];
    let lacksReadings = false;
    const ask = async ({ nodeId, isOnline }: (typeof others)[number]) => {
      const asking = peers.timeOf(nodeId, late.signal).then(
        (time) => time - clock.monotonic(),
        (error: unknown) => (errorCode(error) === 'unimplemented' ? ('too old' as const) : undefined),
      );
      const offset = await resultWithin(clock, readingMillisecondsMax, asking);
      if (typeof offset === 'number') offsets.push(offset);
      else if (offset === undefined && isOnline) lacksReadings = true;
    };
    await Promise.all(others.slice(0, askedNodesCountMax).map(ask));
    late.abort();
    [this.#offsets, this.#lacksReadings] = [offsets, lacksReadings];
    const all = [clock.now() - clock.monotonic(), ...offsets];
    const isMajority = (offset: number) => 2 * all.filter((each) => areClose(each, offset)).length > all.length;
    if (others.length === 0) this.#confirmed = undefined;
    else if (offsets.length > 0) this.#confirmed = all.find(isMajority) ?? this.#confirmed;
  }

  close(): void {
    this.#closed.abort();
  }
}
