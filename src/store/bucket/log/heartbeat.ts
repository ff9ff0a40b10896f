// Session heartbeats and failure detection. Each heartbeat renews this session's lease and publishes its read
// watermark. Each node expires sessions that stay silent too long by its own clock. The lease ends before that timeout,
// so a node that is cut off stops vouching for blobs (`isValid`) before the others stop waiting for its votes. A
// heartbeat also ends the session if the metadata has been rolled back.

import { SingleFlight } from '../../../base/async/single-flight.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { prefixRange, present, textKey } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';
import { readRows } from '../../../meta/within-ranges.js';
import {
  beatKey,
  beatPrefix,
  decodeNumber,
  encodeNumber,
  headKey,
  lastChangeKey,
  nameAfter,
  pendingDeletesPrefix,
  sessionKey,
  timedOutKey,
  votesPrefix,
} from '../format/commit-log-rows.js';

/** Other nodes declare a node dead after this long without a heartbeat, measured on their own clocks. */
export const bucketSilenceMilliseconds = 25_000;
/** How long a read waits for the node to renew an expired session lease. */
const bucketRenewalMilliseconds = 1000;

export interface HeartbeatDeps {
  readonly kv: Pick<KvStore, 'txn' | 'range'>;
  readonly clock: Clock;
  readonly session: string;
  /** The read watermark: the earliest revision whose objects this node may still read. */
  readonly reading: () => number;
  /** The latest revision that this node has applied. */
  readonly applied: () => number;
  /** The number of the last change of this session that the metadata has confirmed. */
  readonly confirmedChange: () => number;
  readonly onSessionLost: (reason: unknown) => void;
}

interface Heard {
  readonly revision: number;
  readonly at: number;
  /** Whether a new heartbeat has arrived since this node began watching. */
  readonly isAlive: boolean;
}

/** The operations that remove a session and abort its pending deletes. */
export function endOfSession(session: string): Operation[] {
  const all = (prefix: string): Operation => ({ kind: 'delete', range: prefixRange(textKey(prefix)) });
  return [
    { kind: 'delete', range: { start: sessionKey(session) } },
    { kind: 'delete', range: { start: beatKey(session) } },
    ...[pendingDeletesPrefix(session), votesPrefix(session)].map(all),
    // Move the head, so that `catchUp` waits until the session's end is applied.
    { kind: 'put', key: headKey, value: textKey(session) },
  ];
}

/** The earliest revision whose objects a session other than `except` may still read. */
export async function readWatermark(kv: Pick<KvStore, 'range'>, except?: string): Promise<number> {
  const items = await readRows(kv, prefixRange(textKey(beatPrefix)));
  const counted = items.filter(({ key }) => nameAfter(beatPrefix, key) !== except);
  // A session never reads objects that died before it began.
  return Math.min(...counted.map(({ value, createRevision }) => Math.max(decodeNumber(value), createRevision)));
}

export class Heartbeat {
  readonly #stopping = new AbortController();
  readonly #heard = new Map<string, Heard>();
  #validUntil: number;
  /** The revision of the last confirmed heartbeat. */
  #confirmed = 0;
  #running: Promise<void> | undefined;
  readonly #beating = new SingleFlight<void>();
  #isFull = false;
  /** Why the session ended, once a heartbeat has detected it. */
  #over: CairnError | undefined;

  /** `begunAt`: a monotonic time no later than the session's registration. */
  constructor(
    private readonly deps: HeartbeatDeps,
    begunAt: number,
  ) {
    this.#validUntil = begunAt + bucketLimits.bucketLeaseMilliseconds;
  }

  /** Whether the lease is valid. While it is, other nodes wait for this node's vote before they delete a blob. */
  get isValid(): boolean {
    return this.deps.clock.monotonic() < this.#validUntil;
  }

  /** The metadata has refused the last heartbeat for lack of space. It still serves reads. */
  get isMetadataFull(): boolean {
    return this.#isFull;
  }

  /** Tries briefly to renew an expired lease. Returns whether the lease is valid. Fails with `unavailable` if the session is over. */
  async tryToRenew(): Promise<boolean> {
    if (this.isValid) return true;
    const done = new AbortController();
    const late = sleep(this.deps.clock, bucketRenewalMilliseconds, done.signal);
    const renew = async () => {
      // A heartbeat that was already in flight may be too old.
      while (!this.isValid && !done.signal.aborted) await this.beat();
    };
    await Promise.race([renew().catch(() => {}), late]);
    done.abort();
    if (this.#over !== undefined) throw this.#over;
    return this.isValid;
  }

  /** Whether the other session has sent a heartbeat since this node began watching. A crashed one never does. */
  hears(session: string): boolean {
    return this.#heard.get(session)?.isAlive === true;
  }

  start(): void {
    this.#running = this.#run();
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  /** Sends a heartbeat now, or joins the one in flight. Rejects with the metadata's error. */
  beat(): Promise<void> {
    return this.#beating.run('', () =>
      this.#beat().catch((error: unknown) => {
        this.#isFull = errorCode(error) === 'no_space';
        throw error;
      }),
    );
  }

  async #beat(): Promise<void> {
    const { kv, clock, session, reading, applied, confirmedChange, onSessionLost } = this.deps;
    const sentAt = clock.monotonic();
    const [knownRevision, knownChange] = [applied(), confirmedChange()];
    const key = beatKey(session);
    const { succeeded, revision, results } = await kv.txn({
      compares: [present(sessionKey(session))],
      success: [
        { kind: 'range', range: { start: key } },
        { kind: 'range', range: { start: lastChangeKey(session) } },
        { kind: 'put', key, value: encodeNumber(reading()) },
      ],
    });
    const [lastBeat, lastChange] = results.map((result) => (result.kind === 'range' ? result.items[0] : undefined));
    // A snapshot may have the last heartbeat, and lack the changes that this session or another has made after it.
    const isForgotten =
      succeeded &&
      ((lastBeat?.revision ?? 0) < this.#confirmed ||
        (lastChange === undefined ? 0 : decodeNumber(lastChange.value)) < knownChange ||
        revision <= knownRevision);
    if (!succeeded || isForgotten) {
      const why = isForgotten
        ? 'the metadata was rolled back to an older state'
        : "this node's session has expired; try again";
      const over = new CairnError('unavailable', why);
      this.#over = over;
      onSessionLost(over);
      throw over;
    }
    this.#confirmed = revision;
    this.#isFull = false;
    this.#validUntil = sentAt + bucketLimits.bucketLeaseMilliseconds;
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { clock } = this.deps;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.beat();
        await this.#endSilent();
      } catch {
        // The other nodes may have been unable to send heartbeats too, so restart their timeouts.
        this.#heard.clear();
      }
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds, signal);
    }
  }

  async #endSilent(): Promise<void> {
    const { kv, clock, session: self } = this.deps;
    const items = await readRows(kv, prefixRange(textKey(beatPrefix)));
    const now = clock.monotonic();
    const alive = new Set<string>();
    for (const { key, revision } of items) {
      const session = nameAfter(beatPrefix, key);
      alive.add(session);
      const heard = this.#heard.get(session);
      if (heard?.revision !== revision) {
        this.#heard.set(session, { revision, at: now, isAlive: heard !== undefined });
      } else if (session !== self && now - heard.at > bucketSilenceMilliseconds) {
        const isSilent = { key, target: 'revision', is: '=', value: revision } as const;
        const timedOut = { kind: 'put', key: timedOutKey, value: textKey(session) } as const;
        await kv.txn({ compares: [isSilent], success: [...endOfSession(session), timedOut] });
      }
    }
    for (const session of this.#heard.keys()) if (!alive.has(session)) this.#heard.delete(session);
  }
}
