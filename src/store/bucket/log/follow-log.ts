// Reads the commit log from the metadata: all rows at one revision, and then each later revision. Tables of contents are
// prefetched concurrently, and revisions are applied in order.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Random } from '../../../base/random.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore, WatchBatch } from '../../../meta/kv.js';
import { commitLogPrefix, decodeObjectRow, type ObjectRow, parseCommitLogKey } from '../format/commit-log-rows.js';
import type { Contents } from '../format/log-object.js';
import type { ObjectRows } from './object-rows.js';

export interface FollowLogDeps {
  readonly kv: Pick<KvStore, 'watch'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly rows: ObjectRows;
  /** Called when this session must end: it has expired, or the log can no longer be followed. */
  readonly onSessionLost: (reason: unknown) => void;
  /** Called with each transient failure to follow the log. */
  readonly onTrouble: (error: unknown) => void;
}

export interface LogFollower {
  /** The last revision that was applied. */
  applied(): number;
  contentsOf(row: ObjectRow): Promise<Contents>;
  /** `contents` has the objects that the batch adds, by name. */
  apply(batch: WatchBatch, contents: ReadonlyMap<string, Contents>): void;
}

const range = prefixRange(textKey(commitLogPrefix));

export async function readLog(
  kv: Pick<KvStore, 'range'>,
): Promise<{ readonly items: readonly KeyValue[]; readonly revision: number }> {
  let page = await kv.range(range);
  const { revision } = page;
  const items = [...page.items];
  while (page.more) {
    page = await kv.range(range, { revision, after: page.items.at(-1)!.key });
    items.push(...page.items);
  }
  return { items, revision };
}

/** Runs until the signal aborts or the session is lost. Never rejects. */
export async function followLog(deps: FollowLogDeps, follower: LogFollower, signal: AbortSignal): Promise<void> {
  const { kv, rows, clock, random, onTrouble, onSessionLost } = deps;
  for (let failures = 0; !signal.aborted; failures++) {
    // The last queued apply. Applies still in flight when the watch ends belong to this attempt.
    let tail: Promise<void> = Promise.resolve();
    const attempt = new AbortController();
    const stop = () => attempt.abort();
    signal.addEventListener('abort', stop);
    try {
      const steps: Promise<void>[] = [];
      for await (const batch of kv.watch(range, { from: follower.applied() + 1, signal: attempt.signal })) {
        failures = 0;
        const contents = contentsIn(batch, follower);
        contents.catch(() => {});
        const before = tail;
        tail = (async () => {
          await before;
          const found = await contents;
          if (rows.catalog.isLoading) await rows.catalog.waitWhileLoading(({ isFull }) => isFull);
          await rows.preload(found.values());
          if (!signal.aborted) follower.apply(batch, found);
        })();
        tail.catch(stop);
        steps.push(tail);
        if (steps.length >= bucketLimits.bucketContentsAheadCountMax) await steps.shift();
      }
    } catch (error) {
      const failure = await tail.then(
        () => error,
        (reason: unknown) => reason,
      );
      if (signal.aborted) return;
      // Not transient: the history that this node needs is gone, or an object that it has not read yet.
      if (errorCode(failure) !== 'unavailable' && errorCode(failure) !== 'timeout') return onSessionLost(failure);
      onTrouble(failure);
    } finally {
      stop();
      signal.removeEventListener('abort', stop);
    }
    await sleep(clock, backoff(failures, bucketLimits.bucketRetryMilliseconds, random), signal);
  }
}

async function contentsIn({ events }: WatchBatch, follower: LogFollower): Promise<ReadonlyMap<string, Contents>> {
  const added = events.flatMap((event) => {
    const key = event.kind === 'put' ? parseCommitLogKey(event.item.key) : undefined;
    return event.kind === 'put' && key?.kind === 'object' ? [decodeObjectRow(key.name, event.item)] : [];
  });
  return new Map(await Promise.all(added.map(async (row) => [row.name, await follower.contentsOf(row)] as const)));
}
