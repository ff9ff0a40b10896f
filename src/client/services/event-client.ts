// What happens on a server, or anywhere in its cluster, over EventService.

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

/** What has happened, by its kind. */
export type Happening =
  /** Without `file` when it was deleted. */
  | { readonly kind: 'file'; readonly change: Change; readonly fileId: string; readonly file: ChangedFile | undefined }
  /** `ClusterClient` knows how the node is now. */
  | { readonly kind: 'node'; readonly change: Change; readonly nodeId: string }
  | { readonly kind: 'stream'; readonly change: 'started' | 'stopped'; readonly key: string }
  /** Work that goes on by itself, such as `recovery`. */
  | { readonly kind: 'task'; readonly taskId: string; readonly work: string; readonly isDone: boolean }
  /** Blobs belong to other nodes than before. */
  | { readonly kind: 'placement' };

export interface ChangedFile {
  readonly name: string;
  readonly version: number;
  readonly size: number;
  readonly contentType: string;
}

export type ServerEvent = Happening & {
  /** `watch` can begin behind it. */
  readonly id: string;
  /** Milliseconds of Unix time. */
  readonly time: number;
};

export interface WatchOptions {
  /** All by default. */
  readonly kinds?: readonly Happening['kind'][] | undefined;
  /** The id of an event, to begin behind it; by default with the next one. */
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
   * Events as they happen. After a lost connection it goes on where it was, at any server. Throws `out_of_range` when that was too long
   * ago, nine minutes or more: look then at what there is, and watch anew.
   */
  async *watch({ kinds = [], after = '', signal }: WatchOptions = {}): AsyncGenerator<ServerEvent> {
    const wanted = kinds.map((kind) => EventKind[kind.toUpperCase() as Uppercase<Happening['kind']>]);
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
        for await (const answer of streamed((options) => this.#service.watchEvents(request, options), signal)) {
          const { event } = answer;
          const place = event?.eventId ?? answer.afterEventId;
          // The first answer says where the call begins.
          if (place !== afterEventId) reconnection.progress();
          afterEventId = place;
          const happening = event && decode(event);
          if (happening !== undefined) yield { ...happening, id: afterEventId, time: Number(event!.timestampMs) };
        }
        throw new CairnError('unavailable', 'the server stops');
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
function decode({ payload }: Message): Happening | undefined {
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
