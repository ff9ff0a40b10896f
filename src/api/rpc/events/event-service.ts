// cairn.v1.EventService: streams of cluster events, and batch lookups of nodes and files.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { uniqueName } from '../../../base/random.js';
import type { ClusterMember } from '../../../cluster/cluster-member.js';
import type { Tasks } from '../../../cluster/tasks.js';
import type { Event, EventService, SyncEventsRequest } from '../../../gen/cairn/v1/event_service_pb.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import { allows, namespacesOf } from '../../auth/grants.js';
import type { ServingState } from '../../common/serving-state.js';
import { principalOf } from '../call/call-state.js';
import { toStatusMessage } from '../call/node-messages.js';
import { firstAborted, untilAborted } from '../call/until-aborted.js';
import { untilDraining } from '../call/until-draining.js';
import { isOfKind, kindsIn, toFileMessage, toTaskMessage } from './event-messages.js';
import { positionAfter } from './event-position.js';
import { sendEvent, sendMark } from './event-source.js';
import { type EventProgressDeps, eventsWithProgress } from './events-with-progress.js';
import { messageStream } from './message-stream.js';

/** Ids per batch lookup of nodes or files. */
const batchGetCountMax = 1000;

export interface EventDeps extends Omit<EventProgressDeps, 'readable'> {
  readonly member: Pick<ClusterMember, 'known'>;
  readonly files: Pick<NamedFiles, 'info'>;
  readonly tasks: Pick<Tasks, 'find' | 'onChange'>;
}

export interface EventServiceDeps extends EventDeps {
  readonly serving: ServingState;
}

export function eventService(deps: EventServiceDeps): ServiceImpl<typeof EventService> {
  const { member, files, serving } = deps;
  const depsOf = (values: HandlerContext['values']) => ({
    ...deps,
    readable: () => namespacesOf(principalOf({ values }), 'read'),
  });
  return {
    syncEvents: (requests, { signal }) =>
      untilDraining(serving, signal, (ends) => syncEvents({ ...deps, readable: () => undefined }, requests, ends)),
    watchEvents: (request, { signal, values }) =>
      untilDraining(serving, signal, async function* (ends) {
        const wanted = kindsIn(request.kinds);
        const ofCaller = depsOf(values);
        for await (const reported of eventsWithProgress(ofCaller, await positionAfter(ofCaller, request), ends)) {
          if (!('event' in reported) || isOfKind(reported.event, wanted)) yield reported;
        }
      }),
    messageStream: (requests, { signal, values }) =>
      untilDraining(serving, signal, (ends) => messageStream(depsOf(values), requests, ends)),
    watchTask: ({ taskId }, { signal }) => untilDraining(serving, signal, (ends) => watchTask(deps, taskId, ends)),
    async batchGetNodes({ nodeIds }) {
      checkCount(nodeIds);
      const wanted = new Set(nodeIds);
      const found = (await member.known()).filter(({ nodeId }) => wanted.has(nodeId));
      return {
        nodes: Object.fromEntries(
          found.map(({ nodeId, isOnline, since, state, url }) => [
            nodeId,
            { online: isOnline, sinceMs: BigInt(since), status: toStatusMessage(state), address: url },
          ]),
        ),
      };
    },
    async batchGetFiles({ fileIds }, { signal, values }) {
      checkCount(fileIds);
      const ids = [...new Set(fileIds)];
      const found = await concurrently(ids, callLimits.batchConcurrencyMax, signal, async (fileId) => {
        try {
          const info = await files.info(fileId);
          return allows(principalOf({ values }), 'read', info.name) ? [[fileId, toFileMessage(info)] as const] : [];
        } catch (error) {
          if (errorCode(error) === 'not_found') return [];
          throw error;
        }
      });
      return { files: Object.fromEntries(found.flat()) };
    },
  };
}

/** Broadcasts the events that the caller sends, and streams all other events to the caller. */
async function* syncEvents(deps: EventProgressDeps, requests: AsyncIterable<SyncEventsRequest>, signal: AbortSignal) {
  const incoming = untilAborted(requests, signal);
  const first = await incoming.next();
  if (first.done) return;
  const { nodeId, event: firstEvent } = first.value;
  if (nodeId === '') throw new CairnError('invalid_argument', 'the first message must set node_id');
  const position = await positionAfter(deps, first.value);
  const mark = uniqueName(deps.random);

  const failed = new AbortController();
  const send = async (event: Event | undefined) => event && (await sendEvent(deps, { ...event, nodeId }));
  const sending = (async () => {
    await send(firstEvent);
    for await (const { event } of incoming) await send(event);
    await sendMark(deps, mark);
  })().catch((error: unknown) => failed.abort(error));
  try {
    for await (const reported of eventsWithProgress(deps, position, AbortSignal.any([signal, failed.signal]), mark)) {
      if (!('event' in reported) || reported.event.nodeId !== nodeId) yield reported;
    }
  } catch (error) {
    throw failed.signal.aborted ? failed.signal.reason : error;
  } finally {
    await incoming.return?.();
    await sending;
  }
}

function checkCount(ids: readonly string[]): void {
  if (ids.length <= batchGetCountMax) return;
  throw new CairnError('invalid_argument', `${ids.length} ids in one request, at most ${batchGetCountMax}`);
}

async function* watchTask({ tasks }: EventDeps, taskId: string, signal: AbortSignal) {
  let reported = '';
  for (;;) {
    // Subscribe before reading the task, so that no change is missed.
    const change = new AbortController();
    const stop = tasks.onChange(() => change.abort());
    try {
      const task = tasks.find(taskId);
      if (task === undefined) throw new CairnError('not_found', `there is no task ${JSON.stringify(taskId)}`);
      const now = JSON.stringify(task);
      if (now !== reported) yield { task: toTaskMessage(task) };
      reported = now;
      if (task.phase === 'completed') return;
      await firstAborted([signal, change.signal]);
      throwIfCanceled(signal);
    } finally {
      stop();
    }
  }
}
