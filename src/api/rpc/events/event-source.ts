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
import { changeTagOf, checkLastChange, type EventPosition, stateTagAt } from './event-position.js';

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

/** Spans the rows of nodes, files and their versions. */
const watched = { start: textKey('cluster/'), end: prefixRange(fileKeys.all()).end };

export interface SourcedEvent {
  readonly event: Event;
  /** A file has changed without a new version. */
  readonly mayBeMove: boolean;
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
): AsyncGenerator<SourcedEvent> {
  const options = { from: position.revision, signal, endsWhenCutOff: true };
  let { stateTag } = position;
  let isFirst = true;
  for await (const batch of deps.kv.watch(watched, options)) {
    if (isFirst) checkLastChange(position, batch);
    isFirst = false;
    const { revision, events } = batch;
    if (events.some((change) => keyOf(change).startsWith(nodesPrefix)))
      stateTag = await stateTagAt(deps.kv, revision, position.within);
    const created = new Set(events.filter((change) => change.kind === 'put' && change.item.version === 1).map(keyOf));
    for (const [index, change] of events.entries()) {
      if (revision === position.revision && index <= position.index) continue;
      const { event, mayBeMove = false } = eventOf(deps, change, created);
      if (event === undefined) continue;
      if (event.payload?.case === undefined && mark !== undefined && event.nodeId === mark) return;
      const [eventId, resumeTag] = [`${revision}.${index}`, stateTag + changeTagOf(change)];
      yield { event: create(EventSchema, { ...event, eventId, resumeTag }), mayBeMove };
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

const utf8 = new TextDecoder();
const keyOf = (change: KvEvent) => utf8.decode(change.kind === 'put' ? change.item.key : change.key);

/** Some changes produce no event. `created` has the keys that the same transaction has created. */
function eventOf(
  deps: EventSourceDeps,
  change: KvEvent,
  created: ReadonlySet<string>,
): { readonly event?: MessageInitShape<typeof EventSchema>; readonly mayBeMove?: boolean } {
  const key = keyOf(change);
  if (key === sentKey) return change.kind === 'put' ? { event: fromBinary(EventSchema, change.item.value) } : {};
  const { payload, time } = describeChange(deps, key, change, created) ?? {};
  if (payload === undefined) return {};
  const mayBeMove = payload.case === 'file' && change.kind === 'put' && time === undefined;
  return { event: { timestampMs: BigInt(time ?? deps.clock.now()), payload }, mayBeMove };
}

/** `time` is undefined if no row records it. */
function describeChange(
  { nodes }: EventSourceDeps,
  key: string,
  change: KvEvent,
  created: ReadonlySet<string>,
): { readonly payload: Payload; readonly time?: number | undefined } | undefined {
  const item = change.kind === 'put' ? change.item : undefined;
  const type = item === undefined ? ChangeType.DELETED : item.version === 1 ? ChangeType.CREATED : ChangeType.UPDATED;
  const after = (prefix: string) => (key.startsWith(prefix) ? key.slice(prefix.length) : undefined);

  const fileId = after(filePrefix);
  if (fileId !== undefined) {
    if (item === undefined) return { payload: { case: 'file', value: { type, file: { fileId } } } };
    const row = decodeFileRow(item.value);
    const isStored = created.has(utf8.decode(fileKeys.version(fileId, row.latest.version)));
    const file = toFileMessage(fileInfo(row, row.latest));
    return { payload: { case: 'file', value: { type, file } }, time: isStored ? row.latest.storedAt : undefined };
  }
  const nodeId = after(nodesPrefix);
  if (nodeId !== undefined) {
    if (item === undefined) return { payload: { case: 'node', value: { type, node: { nodeId } } } };
    const { isDraining, ...row } = decodeNodeRow(nodeId, item.value);
    const state = isDraining ? 'draining' : row.isOnline ? 'online' : 'offline';
    const shown = nodes.find(nodeId)?.state === 'maintenance' ? 'maintenance' : state;
    const node = toNodeMessage({ ...row, state: shown, heartbeat: undefined });
    return { payload: { case: 'node', value: { type, node } } };
  }
  const maintained = nodes.find(after(maintenancePrefix) ?? '');
  if (maintained !== undefined) {
    const state = item === undefined ? maintained.state : 'maintenance';
    const node = toNodeMessage({ ...maintained, state, heartbeat: undefined });
    return { payload: { case: 'node', value: { type: ChangeType.UPDATED, node } } };
  }
  if (item === undefined) return undefined;
  if (after(tasksPrefix) !== undefined) {
    const task = decodeTask(item.value);
    return { payload: { case: 'task', value: toTaskMessage(task) }, time: task.changedAt };
  }
  if (key === placementKey) return { payload: { case: 'placement', value: { epoch: BigInt(item.revision) } } };
  return undefined;
}

const filePrefix = utf8.decode(fileKeys.byId(''));
