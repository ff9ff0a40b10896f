// WatchKeys: streams key changes and, on request, progress reports. The metadata keeps its history only for minutes, so
// after a long quiet period a client could not resume from the last change it saw.

import { type Clock, sleep } from '../../../base/clock.js';
import type { WatchKeysRequest } from '../../../gen/cairn/v1/meta_service_pb.js';
import type { KvStore } from '../../../meta/kv.js';
import { mergeStreams } from '../call/merge-streams.js';
import { eventRuns, fromMetaRange, toMetaEvent } from './meta-messages.js';

/** Interval of progress notifications to watchers. Far below `kvHistoryMilliseconds`. */
export const watchProgressMilliseconds = 60_000;

export interface WatchKeysDeps {
  readonly kv: Pick<KvStore, 'range' | 'watch'>;
  readonly clock: Pick<Clock, 'after'>;
}

/** Throws `unavailable` if this server is partitioned from the metadata, which the client cannot detect. */
export async function* watchKeys(
  { kv, clock }: WatchKeysDeps,
  request: Pick<WatchKeysRequest, 'range' | 'from' | 'withProgress'>,
  json: boolean,
  signal: AbortSignal,
) {
  const range = fromMetaRange(request.range);
  // A partitioned server fails here, before it has sent anything.
  const present = await kv.range(range, { limit: 1, keysOnly: true });
  const from = request.from === 0n ? present.revision + 1 : Number(request.from);
  const ending = new AbortController();
  const until = AbortSignal.any([signal, ending.signal]);
  const changes = kv.watch(range, { from, signal: until, endsWhenCutOff: true, tellsProgress: true });
  let seen = from - 1;
  let reported = seen;
  try {
    if (request.withProgress) yield { revision: BigInt(reported) };
    for await (const batch of mergeStreams(changes[Symbol.asyncIterator](), pauses(clock, until))) {
      if (batch === undefined) {
        if (request.withProgress && seen > reported) yield { revision: BigInt(seen) };
        reported = seen;
        continue;
      }
      seen = batch.revision;
      if (batch.events.length === 0) continue;
      for (const [run, more] of eventRuns(batch.events, json)) {
        yield { revision: BigInt(seen), events: run.map(toMetaEvent), more };
      }
    }
  } finally {
    ending.abort();
  }
}

async function* pauses(clock: Pick<Clock, 'after'>, signal: AbortSignal): AsyncGenerator<undefined> {
  for (;;) {
    await sleep(clock, watchProgressMilliseconds, signal);
    if (signal.aborted) return;
    yield undefined;
  }
}
