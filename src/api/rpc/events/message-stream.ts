// MessageStream: responds to each message, and interleaves the events that the client has subscribed to.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { deferred } from '../../../base/async/deferred.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import type {
  EventKind,
  MessageStreamRequest,
  MessageStreamResponseSchema,
} from '../../../gen/cairn/v1/event_service_pb.js';
import { besides } from '../call/merge-streams.js';
import { untilAborted } from '../call/until-aborted.js';
import { isOfKind, kindsIn } from './event-messages.js';
import { type EventPlace, placeBehind } from './event-source.js';
import { type PlacedEventsDeps, placedEvents } from './placed-events.js';

type Answer = MessageInitShape<typeof MessageStreamResponseSchema>;
type Payload = NonNullable<Answer['payload']>;

export async function* messageStream(
  deps: PlacedEventsDeps,
  requests: AsyncIterable<MessageStreamRequest>,
  signal: AbortSignal,
): AsyncGenerator<Answer> {
  const ending = new AbortController();
  const subscription = new Subscription(deps, AbortSignal.any([signal, ending.signal]));
  let count = 0;
  const message = (payload: Payload, replyTo = ''): Answer => {
    return { messageId: `${++count}`, timestampMs: BigInt(deps.clock.now()), replyTo, payload };
  };
  async function* answers() {
    for await (const request of untilAborted(requests, signal)) {
      yield message(await subscription.answer(request.payload).catch(failure), request.messageId);
    }
  }
  async function* events() {
    for (;;) yield message(await subscription.next().catch(failure));
  }
  try {
    yield* besides(answers(), events());
  } finally {
    ending.abort();
  }
}

class Subscription {
  readonly #deps: PlacedEventsDeps;
  readonly #signal: AbortSignal;
  #kinds: ReadonlySet<EventKind> = new Set();
  #events: ReturnType<typeof placedEvents> | undefined;
  #start = deferred<EventPlace>();

  constructor(deps: PlacedEventsDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  async answer({ case: kind, value }: MessageStreamRequest['payload']): Promise<Payload> {
    if (kind === undefined) throw new CairnError('invalid_argument', 'the message has no known payload');
    if (kind === 'ping') return { case: 'pong', value: {} };
    const kinds = kindsIn(value.kinds);
    if (kind === 'unsubscribe') {
      this.#kinds = new Set([...this.#kinds].filter((each) => !kinds.includes(each)));
    } else {
      const isFirst = this.#kinds.size === 0 && this.#events === undefined;
      if (!isFirst && value.afterEventId !== '') {
        throw new CairnError('failed_precondition', 'after_event_id is allowed only in the first subscription');
      }
      const place = isFirst ? await placeBehind(this.#deps, value.afterEventId) : undefined;
      this.#kinds = new Set([...this.#kinds, ...kinds]);
      if (place !== undefined) this.#start.resolve(place);
    }
    return this.#state();
  }

  /**
   * Returns the next subscribed event or progress report. A failure ends the subscription, and the client may start
   * another.
   */
  async next(): Promise<Payload> {
    for (;;) {
      this.#events ??= placedEvents(this.#deps, await this.#start.promise, this.#signal);
      try {
        const { value: told } = await this.#events.next();
        if (told === undefined) continue;
        if ('afterEventId' in told) return this.#state(told.afterEventId);
        if (isOfKind(told.event, [...this.#kinds])) return { case: 'event', value: told.event };
      } catch (error) {
        this.#events = undefined;
        this.#kinds = new Set();
        this.#start = deferred();
        throw error;
      }
    }
  }

  #state(afterEventId = ''): Payload {
    return { case: 'subscription', value: { kinds: [...this.#kinds].sort(), afterEventId } };
  }
}

function failure(error: unknown): Payload {
  return {
    case: 'error',
    value: { code: errorCode(error), message: error instanceof CairnError ? error.message : '' },
  };
}
