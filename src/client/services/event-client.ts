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
  /** Pass this with `after`. It lets the server notice that it was restored, or that your namespaces have changed. */
  readonly resumeTag?: string;
  /** In Unix milliseconds. It is the time of delivery if the server does not record when the change happened. */
  readonly time: number;
};

export interface WatchOptions {
  /** All by default. */
  readonly kinds?: readonly EventPayload['kind'][] | undefined;
  /** Starts after the event with this id. By default the watch starts with the next new event. */
  readonly after?: string | undefined;
  /** The `resumeTag` of that event. */
  readonly resumeTag?: string | undefined;
  /** Runs once, when the watch has begun, and before its first event. The watch reports every change that a listing in it misses. */
  readonly onStart?: (() => unknown) | undefined;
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
   * Streams events. After a lost connection it resumes on any server, without a gap. Throws `out_of_range` if that is
   * impossible: the position is too old (events are kept for at least nine minutes), the server was restored, or the caller's
   * namespaces have changed. A lost namespace may give `permission_denied` instead. Then start a new watch, and reload the
   * current state in its `onStart`.
   */
  async *watch({ signal, onStart, ...options }: WatchOptions = {}): AsyncGenerator<ServerEvent> {
    const reconnection = new Reconnection(this.#deps, signal, Number.POSITIVE_INFINITY);
    let hasStarted = false;
    try {
      for await (const event of this.#watch(options, reconnection)) {
        if (!hasStarted) await onStart?.();
        hasStarted = true;
        if (event !== undefined) yield event;
      }
    } finally {
      reconnection.end();
    }
  }

  /** Yields undefined for a response without a known event. */
  async *#watch(
    { kinds = [], after = '', resumeTag = '' }: WatchOptions,
    reconnection: Reconnection,
  ): AsyncGenerator<ServerEvent | undefined> {
    const { signal } = reconnection;
    const wanted = kinds.map((kind) => EventKind[kind.toUpperCase() as Uppercase<EventPayload['kind']>]);
    let position = { afterEventId: after, resumeTag };
    for (;;) {
      const request = { kinds: wanted, ...position };
      reconnection.begin();
      try {
        for await (const response of streamed((options) => this.#service.watchEvents(request, options), signal)) {
          const { event } = response;
          const id = event?.eventId ?? response.afterEventId;
          // The first response only reports the starting position.
          if (id !== position.afterEventId) reconnection.progress();
          position = { afterEventId: id, resumeTag: (event ?? response).resumeTag };
          const payload = event && decode(event);
          yield payload && { ...payload, id, resumeTag: position.resumeTag, time: Number(event.timestampMs) };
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
