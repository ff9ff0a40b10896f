// MessageStream: responds to each message, and interleaves the events that the client has subscribed to.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError, errorCode } from '../../../base/errors.js';
import type {
  EventKind,
  MessageStreamRequest,
  MessageStreamResponseSchema,
} from '../../../gen/cairn/v1/event_service_pb.js';
import { publicMessage } from '../../common/error-map.js';
import { mergeStreams } from '../call/merge-streams.js';
import { untilAborted } from '../call/until-aborted.js';
import { isOfKind, kindsIn } from './event-messages.js';
import { type EventPosition, positionAfter } from './event-position.js';
import { type EventProgressDeps, eventsWithProgress } from './events-with-progress.js';

type ResponseMessage = MessageInitShape<typeof MessageStreamResponseSchema>;
type Payload = NonNullable<ResponseMessage['payload']>;

export async function* messageStream(
  deps: EventProgressDeps,
  requests: AsyncIterable<MessageStreamRequest>,
  signal: AbortSignal,
): AsyncGenerator<ResponseMessage> {
  const ending = new AbortController();
  const subscription = new Subscription(deps, AbortSignal.any([signal, ending.signal]));
  let count = 0;
  const message = (payload: Payload, replyTo = ''): ResponseMessage => {
    return { messageId: `${++count}`, timestampMs: BigInt(deps.clock.now()), replyTo, payload };
  };
  async function* responses() {
    for await (const request of untilAborted(requests, signal)) {
      yield message(await subscription.respond(request.payload).catch(failure), request.messageId);
    }
  }
  async function* events() {
    for (;;) yield message(await subscription.next().catch(failure));
  }
  try {
    yield* mergeStreams(responses(), events());
  } finally {
    ending.abort();
  }
}

class Subscription {
  #kinds: ReadonlySet<EventKind> = new Set();
  #events: ReturnType<typeof eventsWithProgress> | undefined;
  #start = Promise.withResolvers<EventPosition>();

  constructor(
    private readonly deps: EventProgressDeps,
    private readonly signal: AbortSignal,
  ) {}

  async respond({ case: kind, value }: MessageStreamRequest['payload']): Promise<Payload> {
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
      const position = isFirst ? await positionAfter(this.deps, value) : undefined;
      this.#kinds = new Set([...this.#kinds, ...kinds]);
      if (position !== undefined) this.#start.resolve(position);
    }
    return this.#state();
  }

  /** Returns the next event or progress report. After a failure the client must subscribe again. */
  async next(): Promise<Payload> {
    for (;;) {
      this.#events ??= eventsWithProgress(this.deps, await this.#start.promise, this.signal);
      try {
        const { value: item } = await this.#events.next();
        if (item === undefined) continue;
        if ('afterEventId' in item) return this.#state(item);
        if (isOfKind(item.event, [...this.#kinds])) return { case: 'event', value: item.event };
      } catch (error) {
        this.#events = undefined;
        this.#kinds = new Set();
        this.#start = Promise.withResolvers();
        throw error;
      }
    }
  }

  #state(progress?: { readonly afterEventId: string; readonly resumeTag: string }): Payload {
    return { case: 'subscription', value: { kinds: [...this.#kinds].sort(), ...progress } };
  }
}

function failure(error: unknown): Payload {
  return {
    case: 'error',
    value: { code: errorCode(error), message: error instanceof CairnError ? publicMessage(error) : '' },
  };
}
