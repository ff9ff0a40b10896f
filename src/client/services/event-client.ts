// The client for EventService, which reports changes anywhere in the cluster.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import {
  ChangeType,
  EventKind,
  EventService,
  type Event as Message,
  StreamEvent_Type as StreamChange,
  Task_Phase as TaskPhase,
} from '../../gen/cairn/v1/event_service_pb.js';
import { streamed } from '../transport/called.js';
import { Reconnection, type ReconnectionDeps } from '../transport/reconnection.js';

type Change = 'created' | 'updated' | 'deleted';

/** The payload of an event, by kind. */
export type EventPayload =
  /** `file` is undefined for a deletion. */
  | { readonly kind: 'file'; readonly change: Change; readonly fileId: string; readonly file: ChangedFile | undefined }
  /** Use `ClusterClient` to get the node's current state. */
  | { readonly kind: 'node'; readonly change: Change; readonly nodeId: string }
  | { readonly kind: 'stream'; readonly change: 'started' | 'stopped'; readonly key: string }
  /** A background task, such as `recovery`. */
  | { readonly kind: 'task'; readonly taskId: string; readonly work: string; readonly isDone: boolean }
  /** The placement of blobs on nodes has changed. */
  | { readonly kind: 'placement' };

export interface ChangedFile {
  readonly name: string;
  readonly version: number;
  readonly size: number;
  readonly contentType: string;
}

export type ServerEvent = EventPayload & {
  /** Pass this as `after` to resume a watch. */
  readonly id: string;
  /** In Unix milliseconds. */
  readonly time: number;
};

export interface WatchOptions {
  /** All by default. */
  readonly kinds?: readonly EventPayload['kind'][] | undefined;
  /** Starts after the event with this id. By default the watch starts with the next new event. */
  readonly after?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface EventClientDeps extends ReconnectionDeps {
  /** The caller closes the connection. */
  readonly transport: Transport;
}

export class EventClient {
  readonly #service: Client<typeof EventService>;
  readonly #deps: EventClientDeps;

  constructor(deps: EventClientDeps) {
    this.#deps = deps;
    this.#service = createClient(EventService, deps.transport);
  }

  /**
   * Streams events. After a lost connection it resumes on any server, without a gap. Throws `out_of_range` if the
   * position is too old (events are kept for at least nine minutes); reload the current state and start a new watch.
   */
  async *watch({ kinds = [], after = '', signal }: WatchOptions = {}): AsyncGenerator<ServerEvent> {
    const wanted = kinds.map((kind) => EventKind[kind.toUpperCase() as Uppercase<EventPayload['kind']>]);
    const reconnection = new Reconnection(this.#deps, signal, Number.POSITIVE_INFINITY);
    try {
      yield* this.#watch(wanted, after, reconnection);
    } finally {
      reconnection.end();
    }
  }

  async *#watch(wanted: EventKind[], after: string, reconnection: Reconnection): AsyncGenerator<ServerEvent> {
    const { signal } = reconnection;
    let afterEventId = after;
    for (;;) {
      const request = { kinds: wanted, afterEventId };
      reconnection.begin();
      try {
        for await (const response of streamed((options) => this.#service.watchEvents(request, options), signal)) {
          const { event } = response;
          const position = event?.eventId ?? response.afterEventId;
          // The first response only reports the starting position.
          if (position !== afterEventId) reconnection.progress();
          afterEventId = position;
          const payload = event && decode(event);
          if (payload !== undefined) yield { ...payload, id: afterEventId, time: Number(event!.timestampMs) };
        }
        throw new CairnError('unavailable', 'the server is shutting down');
      } catch (error) {
        await reconnection.failed(error);
      }
    }
  }
}

const changes: Readonly<Record<ChangeType, Change>> = {
  [ChangeType.UNSPECIFIED]: 'updated',
  [ChangeType.CREATED]: 'created',
  [ChangeType.UPDATED]: 'updated',
  [ChangeType.DELETED]: 'deleted',
};

/** Undefined for kinds that this client does not know. */
function decode({ payload }: Message): EventPayload | undefined {
  switch (payload.case) {
    case 'file': {
      const { fileId, name, version, size, contentType } = payload.value.file!;
      const change = changes[payload.value.type];
      const file = { name, version: Number(version), size: Number(size), contentType };
      return { kind: 'file', change, fileId, file: change === 'deleted' ? undefined : file };
    }
    case 'node':
      return { kind: 'node', change: changes[payload.value.type], nodeId: payload.value.node!.nodeId };
    case 'stream': {
      const change = payload.value.type === StreamChange.STARTED ? 'started' : 'stopped';
      return { kind: 'stream', change, key: payload.value.streamKey };
    }
    case 'task': {
      const { taskId, kind, phase } = payload.value;
      return { kind: 'task', taskId, work: kind, isDone: phase === TaskPhase.COMPLETED };
    }
    case 'placement':
      return { kind: 'placement' };
    default:
      return undefined;
  }
}
