// Derives events from metadata changes. An event's id is its revision and its index within that revision. All nodes
// therefore assign the same ids, and a client can resume on any node.

import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { decodeNodeRow, maintenancePrefix, nodesPrefix } from '../../../cluster/node-rows.js';
import type { Nodes } from '../../../cluster/nodes.js';
import { decodeTask, tasksPrefix } from '../../../cluster/tasks.js';
import { ChangeType, type Event, EventSchema, StreamEvent_Type } from '../../../gen/cairn/v1/event_service_pb.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KvEvent, KvStore, Operation } from '../../../meta/kv.js';
import { decodeFileRow, fileInfo, fileKeys } from '../../../names/file/file-rows.js';
import { placementKey } from '../../../store/replicated/placement/placement.js';
import { toNodeMessage } from '../call/node-messages.js';
import { toFileMessage, toTaskMessage } from './event-messages.js';

/** Largest event that a caller may send. */
const eventBytesMax = 65_536;

export interface EventSourceDeps {
  readonly kv: Pick<KvStore, 'watch' | 'range' | 'txn'>;
  readonly nodes: Pick<Nodes, 'find'>;
  readonly clock: Pick<Clock, 'now'>;
}

type Payload = NonNullable<MessageInitShape<typeof EventSchema>['payload']>;

/** Holds the last event that a client sent. Only watchers read it, so one key is enough. */
const sentKey = 'cluster/event';

/** Spans the node rows and the file rows. */
const watched = { start: textKey('cluster/'), end: prefixRange(fileKeys.byId('')).end };

/** The position after which a stream of events starts. */
export interface EventPosition {
  readonly revision: number;
  readonly index: number;
}

/**
 * Returns the position after the given event, or after all existing events if the id is empty. An id without an index
 * precedes all events of its revision. Throws `invalid_argument` for a malformed id. Fails on a node that is
 * partitioned from the metadata, so that the client tries another.
 */
export async function positionAfter({ kv }: EventSourceDeps, eventId: string): Promise<EventPosition> {
  const [, revision, index = -1] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(eventId) ?? [];
  if (revision === undefined && eventId !== '')
    throw new CairnError('invalid_argument', `invalid event id ${JSON.stringify(eventId)}`);
  const present = await kv.range({ start: textKey(sentKey) }, { keysOnly: true });
  if (revision === undefined) return { revision: present.revision + 1, index: -1 };
  // Revisions start at 1, so 0 selects all events.
  return Number(revision) === 0 ? { revision: 1, index: -1 } : { revision: Number(revision), index: Number(index) };
}

/**
 * Yields all events after the position, including markers, which have no payload. Ends at the marker named `mark`, if
 * given. Throws `out_of_range` if the position is compacted, and `unavailable` if this node is partitioned.
 */
export async function* eventsFrom(
  deps: EventSourceDeps,
  position: EventPosition,
  signal: AbortSignal,
  mark?: string,
): AsyncGenerator<Event> {
  const options = { from: position.revision, signal, endsWhenCutOff: true };
  for await (const { revision, events } of deps.kv.watch(watched, options)) {
    for (const [index, change] of events.entries()) {
      if (revision === position.revision && index <= position.index) continue;
      const event = eventOf(deps, change);
      if (event === undefined) continue;
      if (event.payload?.case === undefined && mark !== undefined && event.nodeId === mark) return;
      yield create(EventSchema, { ...event, eventId: `${revision}.${index}` });
    }
  }
}

/** Writes a marker. A named one ends the matching `eventsFrom`; an unnamed one only shows progress. */
export function sendMark(deps: EventSourceDeps, mark = ''): Promise<void> {
  return send(deps, create(EventSchema, { nodeId: mark }));
}

/** Broadcasts an event. Throws `invalid_argument` without a payload, and `too_large` above `eventBytesMax`. */
export async function sendEvent(deps: EventSourceDeps, event: Event): Promise<void> {
  if (event.payload.case === undefined) throw new CairnError('invalid_argument', 'the event has no payload');
  await send(deps, { ...event, timestampMs: event.timestampMs || BigInt(deps.clock.now()) });
}

async function send({ kv }: EventSourceDeps, event: Event): Promise<void> {
  const value = toBinary(EventSchema, event);
  if (value.length > eventBytesMax) {
    throw new CairnError('too_large', `an event must not exceed ${eventBytesMax} bytes; this one has ${value.length}`);
  }
  await kv.txn({ success: [{ kind: 'put', key: textKey(sentKey), value }] });
}

/** Returns an operation that broadcasts a stream event when its transaction commits. */
export function streamEvent(change: 'started' | 'stopped', streamKey: string, now: number): Operation {
  const type = change === 'started' ? StreamEvent_Type.STARTED : StreamEvent_Type.STOPPED;
  const event = { timestampMs: BigInt(now), payload: { case: 'stream' as const, value: { type, streamKey } } };
  return { kind: 'put', key: textKey(sentKey), value: toBinary(EventSchema, create(EventSchema, event)) };
}

/** Undefined for changes that produce no event. */
function eventOf(deps: EventSourceDeps, change: KvEvent): MessageInitShape<typeof EventSchema> | undefined {
  const key = new TextDecoder().decode(change.kind === 'put' ? change.item.key : change.key);
  if (key === sentKey) return change.kind === 'put' ? fromBinary(EventSchema, change.item.value) : undefined;
  const payload = payloadOf(deps, key, change);
  return payload && { timestampMs: BigInt(deps.clock.now()), payload };
}

function payloadOf({ nodes }: EventSourceDeps, key: string, change: KvEvent): Payload | undefined {
  const item = change.kind === 'put' ? change.item : undefined;
  const type = item === undefined ? ChangeType.DELETED : item.version === 1 ? ChangeType.CREATED : ChangeType.UPDATED;
  const after = (prefix: string) => (key.startsWith(prefix) ? key.slice(prefix.length) : undefined);

  const fileId = after(filePrefix);
  if (fileId !== undefined) {
    const row = item && decodeFileRow(item.value);
    return { case: 'file', value: { type, file: row ? toFileMessage(fileInfo(row, row.latest)) : { fileId } } };
  }
  const nodeId = after(nodesPrefix);
  if (nodeId !== undefined) {
    if (item === undefined) return { case: 'node', value: { type, node: { nodeId } } };
    const { isDraining, ...row } = decodeNodeRow(nodeId, item.value);
    const state = isDraining ? 'draining' : row.isOnline ? 'online' : 'offline';
    const shown = nodes.find(nodeId)?.state === 'maintenance' ? 'maintenance' : state;
    return { case: 'node', value: { type, node: toNodeMessage({ ...row, state: shown, heartbeat: undefined }) } };
  }
  const maintained = nodes.find(after(maintenancePrefix) ?? '');
  if (maintained !== undefined) {
    const state = item === undefined ? maintained.state : 'maintenance';
    const node = toNodeMessage({ ...maintained, state, heartbeat: undefined });
    return { case: 'node', value: { type: ChangeType.UPDATED, node } };
  }
  if (item === undefined) return undefined;
  if (after(tasksPrefix) !== undefined) return { case: 'task', value: toTaskMessage(decodeTask(item.value)) };
  if (key === placementKey) return { case: 'placement', value: { epoch: BigInt(item.revision) } };
  return undefined;
}

const filePrefix = new TextDecoder().decode(fileKeys.byId(''));
