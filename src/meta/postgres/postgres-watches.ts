// Watches on PostgreSQL. One loop polls the revision, and every other response reveals it too. A watch then reads the
// changes after the last one that it has delivered, so a lost connection or a restart of the database cannot make it miss
// any. The watches of a process share those reads, and have no queues.

import { backoff } from '../../base/async/backoff.js';
import { Listeners } from '../../base/async/listeners.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { isInSpan, spanOf } from '../keys.js';
import type { KeyRange, KvEvent, WatchBatch, WatchOptions } from '../kv.js';
import type { PostgresClient } from './postgres-client.js';
import { decodeChanges } from './postgres-messages.js';

/** Interval between polls for other servers' changes: right after a change, and when the metadata is quiet. */
const postgresPollMilliseconds = { first: 10, most: 100 } as const;
/** After this long with no change but heartbeats, the server polls only this often. */
export const postgresIdleMilliseconds = { after: 30_000, poll: 500 } as const;
/** A server whose poll has had no response for this long stops relying on its watches, and fails new calls. */
export const postgresCutOffMilliseconds = 5000;
/** Pages of changes that stay in memory for the watches that have not read them yet. */
const postgresRecentPagesCountMax = 8;

/** The changes of consecutive revisions, at least one. */
type HistoryPage = readonly WatchBatch[];

const keyOf = (event: KvEvent) => (event.kind === 'put' ? event.item.key : event.key);

export class PostgresWatches {
  readonly #wakers = new Listeners();
  readonly #recent: HistoryPage[] = [];
  /** The reads in flight, by their first revision. */
  readonly #reading = new SingleFlight<HistoryPage>();
  #cutOff: CairnError | undefined;
  /** When a watch last read a change other than a heartbeat, on the monotonic clock. */
  #activeAt = 0;

  constructor(
    private readonly client: PostgresClient,
    private readonly clock: Clock,
    private readonly onChanged: (key: Uint8Array) => void,
    private readonly isHeartbeat: (key: Uint8Array) => boolean = () => false,
  ) {}

  /** Why no poll has succeeded for several seconds; undefined while the watches are current. */
  get cutOff(): CairnError | undefined {
    return this.client.rollback ?? this.#cutOff;
  }

  /** Polls until the client is closed, more often after a change. Never rejects. */
  async poll(): Promise<void> {
    const { client, clock } = this;
    const idle = postgresIdleMilliseconds;
    this.#activeAt = clock.monotonic();
    let quietPolls = 0;
    client.onState.add(() => {
      quietPolls = 0;
      this.#wakers.emit();
    });
    while (!client.closing.aborted) {
      await this.#pollUntilResponse();
      const isIdle = clock.monotonic() - this.#activeAt >= idle.after;
      await sleep(clock, isIdle ? idle.poll : backoff(quietPolls++, postgresPollMilliseconds), client.closing);
    }
    this.#wakers.emit();
  }

  async #pollUntilResponse(): Promise<void> {
    const { client, clock } = this;
    let failure: CairnError | undefined;
    const cancel = clock.after(postgresCutOffMilliseconds, () => {
      this.#cutOff = failure ?? new CairnError('unavailable', `PostgreSQL at ${client.address} does not respond`);
      this.#wakers.emit();
    });
    for (let failures = 0; !client.closing.aborted; failures++) {
      try {
        await client.attempt('read_pages', { spans: [] });
        break;
      } catch (error) {
        failure = error as CairnError;
        this.#cutOff &&= failure;
        this.#wakers.emit();
      }
      await sleep(clock, backoff(failures, metadataLimits.kvRetryMilliseconds), client.closing);
    }
    cancel();
    if (this.#cutOff === undefined) return;
    this.#cutOff = undefined;
    this.#wakers.emit();
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    const { from, signal, endsWhenCutOff = false, tellsProgress = false } = options;
    const span = spanOf(range);
    let wake = () => {};
    const onEvent = () => wake();
    const stopListening = this.#wakers.add(onEvent);
    signal?.addEventListener('abort', onEvent);
    const throwIfEnded = () => {
      if (signal?.aborted) throw new CairnError('canceled', 'the watch was canceled');
      this.client.refuseWhenClosed();
      const failure = endsWhenCutOff ? this.cutOff : this.client.rollback;
      if (failure !== undefined) throw failure;
    };
    try {
      for (let next = from; ;) {
        throwIfEnded();
        const { revision, compacted } = this.client.state;
        if (next <= compacted) throw new CairnError('out_of_range', `revision ${next} has been compacted`);
        const page = await new Promise<HistoryPage | undefined>((resolve, reject) => {
          wake = () => resolve(undefined);
          if (next > revision || this.#cutOff !== undefined) return;
          // Revision 1 is the empty store.
          if (next === 1) return resolve([{ revision: 1, events: [] }]);
          this.#pageWith(next).then(resolve, (error: CairnError) =>
            error.code === 'unavailable' && !endsWhenCutOff ? resolve(undefined) : reject(error),
          );
        });
        for (const batch of page ?? []) {
          if (batch.revision < next) continue;
          throwIfEnded();
          next = batch.revision + 1;
          const events = batch.events.filter((each) => isInSpan(keyOf(each), span));
          if (events.length > 0 || (tellsProgress && batch === page?.at(-1)))
            yield { revision: batch.revision, events };
        }
      }
    } finally {
      stopListening();
      signal?.removeEventListener('abort', onEvent);
    }
  }

  #pageWith(revision: number): Promise<HistoryPage> {
    const recent = this.#recent.findLast((page) => page[0]!.revision <= revision && revision <= page.at(-1)!.revision);
    if (recent !== undefined) return Promise.resolve(recent);
    return this.#reading.run(revision, () => this.#read(revision));
  }

  async #read(from: number): Promise<HistoryPage> {
    const page = decodeChanges((await this.client.call('read_changes', { after: from - 1 })).result);
    const keys = page.flatMap(({ events }) => events.map(keyOf));
    for (const key of keys) this.onChanged(key);
    if (!keys.every(this.isHeartbeat)) this.#activeAt = this.clock.monotonic();
    if (page.at(-1)?.revision !== from + page.length - 1) {
      throw new CairnError('corrupt', `the history in PostgreSQL has a gap after revision ${from - 1}`);
    }
    if (this.#recent.push(page) > postgresRecentPagesCountMax) this.#recent.shift();
    return page;
  }
}
