// The time that the nodes of a deployment agree on, so that one wrong clock neither dates nor expires anything. Each node
// reads the clocks of a few others, and continues these readings on its monotonic clock. A jump of its own clock is
// therefore outvoted at once. A node that can call none of them asks through the metadata. A node without peers has only its own clock.

import { resultWithin } from '../base/async/result-within.js';
import type { AgreedTime, Clock } from '../base/clock.js';
import { healthLimits } from '../base/limits/health.js';
import type { ClusterNode } from './node-rows.js';

const readingIntervalMilliseconds = 10_000;
const readingMillisecondsMax = 1000;
const indirectReadingMillisecondsMax = 2000;
/** A doubt is reported after this time, since a node that restarts causes a brief one. */
const doubtReportedAfterMilliseconds = 15_000;
const askedNodesCountMax = 4;

export interface ClockPeers {
  others(): readonly Pick<ClusterNode, 'nodeId' | 'isOnline'>[];
  /** Calls back when `others` may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
  /** In Unix milliseconds. */
  timeOf(nodeId: string, signal: AbortSignal): Promise<number>;
  /** The same through the metadata. */
  indirectTimeOf(nodeId: string, signal: AbortSignal): Promise<number>;
}

/** Why expiry lags: no other clock could be read, or the clocks have no majority. */
export type ClockDoubt = 'unread' | 'disputed';

const areClose = (a: number, b: number) => Math.abs(a - b) <= healthLimits.clockSkewMillisecondsMax;

export class AgreedClock {
  /** The clocks of the nodes that have responded last time, as offsets from the monotonic clock. */
  #offsets: readonly number[] = [];
  /** The offset on which two clocks last agreed. */
  #confirmed: number | undefined;
  /** Without offsets: whether there may be a clock that this node could not read. */
  #lacksReadings = true;
  #hasRead = false;
  /** The monotonic time of the first of the latest rounds that have all left a doubt. */
  #doubtedSince = Number.POSITIVE_INFINITY;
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

  /** Undefined unless expiry has been suspended or delayed for a while. */
  get lastingDoubt(): ClockDoubt | undefined {
    return this.clock.monotonic() - this.#doubtedSince >= doubtReportedAfterMilliseconds ? this.#doubt : undefined;
  }

  get #doubt(): ClockDoubt | undefined {
    const { now, earliest } = this.read();
    if (areClose(now, earliest)) return undefined;
    return earliest === 0 ? 'unread' : 'disputed';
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
    const asked = others.slice(0, askedNodesCountMax);
    const readings = await this.#ask(asked, peers.timeOf, readingMillisecondsMax);
    let unread = asked.filter((_, at) => readings[at] === undefined);
    if (!readings.some((reading) => typeof reading === 'number')) {
      // The start of a server waits for the first round, which must not wait for nodes that are probably stopped.
      unread = unread.filter(({ isOnline }) => isOnline || this.#hasRead);
      readings.push(...(await this.#ask(unread, peers.indirectTimeOf, indirectReadingMillisecondsMax)));
    }
    const offsets = readings.filter((reading) => typeof reading === 'number');
    [this.#offsets, this.#lacksReadings, this.#hasRead] = [offsets, unread.some(({ isOnline }) => isOnline), true];
    const all = [clock.now() - clock.monotonic(), ...offsets];
    const isMajority = (offset: number) => 2 * all.filter((each) => areClose(each, offset)).length > all.length;
    if (others.length === 0) this.#confirmed = undefined;
    else if (offsets.length > 0) this.#confirmed = all.find(isMajority) ?? this.#confirmed;
    this.#doubtedSince =
      this.#doubt === undefined ? Number.POSITIVE_INFINITY : Math.min(this.#doubtedSince, clock.monotonic());
  }

  /** Returns the offset of each node's clock, or undefined if the node has not responded in time. */
  async #ask(nodes: readonly Pick<ClusterNode, 'nodeId'>[], timeOf: ClockPeers['timeOf'], millisecondsMax: number) {
    const { clock } = this;
    const late = new AbortController();
    const readings = nodes.map(({ nodeId }) => {
      const asking = timeOf(nodeId, late.signal).then(
        (time) => time - clock.monotonic(),
        () => undefined,
      );
      return resultWithin(clock, millisecondsMax, asking);
    });
    return Promise.all(readings).finally(() => late.abort());
  }

  close(): void {
    this.#closed.abort();
  }
}
