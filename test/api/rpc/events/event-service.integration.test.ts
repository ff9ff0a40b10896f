import type { MessageInitShape } from '@bufbuild/protobuf';
import { type Client, createClient } from '@connectrpc/connect';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { errorCode } from '../../../../src/base/errors.js';
import { transportOver } from '../../../../src/client/grpc/connect-transport.js';
import { type ClientTransport, openNodeTransport } from '../../../../src/client/node-transport.js';
import {
  ChangeType,
  type Event,
  EventKind,
  EventService,
  type MessageStreamRequestSchema,
  StreamEvent_Type,
  type SyncEventsRequestSchema,
  Task_Phase,
} from '../../../../src/gen/cairn/v1/event_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { FileServer } from '../../../support/servers/file-server.js';

let server: FileServer;
let transport: ClientTransport;
let events: Client<typeof EventService>;

beforeEach(async () => {
  server = await FileServer.start({ nodeId: 'node-1' });
  transport = openNodeTransport(server.url);
  events = createClient(EventService, transportOver(transport));
});

afterEach(async () => {
  transport.close();
  await server.close();
});

/** Stores a version of the file, and returns the file's id. */
async function upload(name: string, content: string): Promise<string> {
  const body = new FormData();
  body.append('file', new Blob([content]), name);
  const response = await fetch(`${server.url}/api/v1/files`, { method: 'POST', body });
  return ((await response.json()) as { data: { file_id: string } }).data.file_id;
}

/** A request stream that the test writes to. */
function requests<T>() {
  const waiting: T[] = [];
  let isEnded = false;
  let wake = () => {};
  async function* stream() {
    for (;;) {
      if (waiting.length > 0) yield waiting.shift()!;
      else if (isEnded) return;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  }
  return {
    stream: stream(),
    send(request: T) {
      waiting.push(request);
      wake();
    },
    end() {
      isEnded = true;
      wake();
    },
  };
}

type SyncRequest = MessageInitShape<typeof SyncEventsRequestSchema>;
type Message = MessageInitShape<typeof MessageStreamRequestSchema>;

const started = (streamKey: string): SyncRequest => ({
  event: { payload: { case: 'stream', value: { type: StreamEvent_Type.STARTED, streamKey } } },
});

/** All existing events after this one, fetched by a call that sends nothing. */
async function since(afterEventId: string, nodeId = 'reader') {
  async function* once() {
    yield { nodeId, afterEventId };
  }
  const found = [];
  for await (const { event } of events.syncEvents(once())) if (event !== undefined) found.push(event);
  return found;
}

/** Undefined at the end of the stream. */
async function nextEvent(reported: AsyncIterator<{ readonly event?: Event | undefined }>): Promise<Event | undefined> {
  for (;;) {
    const { done, value } = await reported.next();
    if (done || value.event !== undefined) return value?.event;
  }
}

describe('events', () => {
  it('report files and nodes, and a client can resume after any of them', async () => {
    const fileId = await upload('a.txt', 'one');
    await upload('a.txt', 'two');
    await server.ask('POST', '/api/v1/nodes/node-1/maintenance');
    await server.ask('DELETE', `/api/v1/files/${fileId}`);
    const all = await since('0.0');
    const files = all.flatMap(({ payload }) => (payload.case === 'file' ? payload.value : []));
    expect(files).toMatchObject([
      { type: ChangeType.CREATED, file: { fileId, name: 'a.txt', version: 1n, size: 3n } },
      { type: ChangeType.UPDATED, file: { fileId, name: 'a.txt', version: 2n } },
      { type: ChangeType.DELETED, file: { fileId, name: '' } },
    ]);
    const nodes = all.flatMap(({ payload }) => (payload.case === 'node' ? payload.value : []));
    expect(nodes.map(({ type, node }) => [type, node?.nodeId])).toEqual([
      [ChangeType.CREATED, 'node-1'],
      [ChangeType.UPDATED, 'node-1'],
    ]);
    for (const [i, { eventId }] of all.entries()) {
      expect((await since(eventId)).map((event) => event.eventId)).toEqual(
        all.slice(i + 1).map((event) => event.eventId),
      );
    }
    expect(await since('yesterday').catch(errorCode)).toBe('invalid_argument');
  });

  it('reach watchers, filtered by kind', async () => {
    await upload('a.txt', 'one');
    const [first] = await since('0.0');
    const watch = events.watchEvents({ afterEventId: first!.eventId, kinds: [EventKind.FILE] })[Symbol.asyncIterator]();
    expect((await nextEvent(watch))?.payload).toMatchObject({ value: { file: { name: 'a.txt' } } });
    const next = nextEvent(watch);
    await upload('b.txt', 'two');
    expect((await next)?.payload).toMatchObject({ case: 'file', value: { file: { name: 'b.txt' } } });
    await watch.return?.();
    const none = events.watchEvents({ kinds: [9 as EventKind] })[Symbol.asyncIterator]();
    expect(await none.next().catch(errorCode)).toBe('invalid_argument');
  });

  it('are relayed to other clients, but not to their sender', async () => {
    const [one, two] = [requests<SyncRequest>(), requests<SyncRequest>()];
    const toOne = events.syncEvents(one.stream)[Symbol.asyncIterator]();
    const toTwo = events.syncEvents(two.stream)[Symbol.asyncIterator]();
    two.send({ nodeId: 'two', afterEventId: '0.0' });
    // Its own row was the first event, so its watch has begun.
    expect((await nextEvent(toTwo))?.payload.case).toBe('node');
    one.send({ nodeId: 'one', ...started('x') });
    for (const key of ['y', 'z']) one.send(started(key));
    for (const streamKey of ['x', 'y', 'z']) {
      expect(await nextEvent(toTwo)).toMatchObject({ nodeId: 'one', payload: { value: { streamKey } } });
    }
    one.end();
    expect(await nextEvent(toOne)).toBeUndefined();
    two.end();
    expect(await nextEvent(toTwo)).toBeUndefined();
    expect((await since('0.0', 'one')).map(({ payload }) => payload.case)).not.toContain('stream');
  });

  it.each([
    ['without a name', { ...started('x') }, 'invalid_argument'],
    ['that say nothing', { nodeId: 'a', event: {} }, 'invalid_argument'],
    ['that are too large', { nodeId: 'a', ...started('x'.repeat(65_536)) }, 'too_large'],
  ])('%s are refused', async (_, request, code) => {
    const sent = requests<SyncRequest>();
    sent.send(request);
    const responses = events.syncEvents(sent.stream)[Symbol.asyncIterator]();
    expect(await nextEvent(responses).catch(errorCode)).toBe(code);
    sent.end();
  });
});

it('a message stream responds, sends subscribed events, and survives invalid messages', async () => {
  const sent = requests<Message>();
  const responses = events.messageStream(sent.stream)[Symbol.asyncIterator]();
  const ask = async (messageId: string, payload: NonNullable<Message['payload']>) => {
    sent.send({ messageId, payload });
    return (await responses.next()).value;
  };
  expect(await ask('a', { case: 'ping', value: {} })).toMatchObject({ replyTo: 'a', payload: { case: 'pong' } });
  const wrong = await ask('b', { case: 'subscribe', value: { kinds: [77 as EventKind] } });
  expect(wrong).toMatchObject({ replyTo: 'b', payload: { case: 'error', value: { code: 'invalid_argument' } } });
  const subscribed = await ask('c', { case: 'subscribe', value: { kinds: [EventKind.FILE] } });
  const subscription = { case: 'subscription', value: { kinds: [EventKind.FILE], afterEventId: '' } };
  expect(subscribed).toMatchObject({ replyTo: 'c', payload: subscription });
  const place = { ...subscription, value: { ...subscription.value, afterEventId: expect.stringMatching(/^\d+$/) } };
  expect((await responses.next()).value).toMatchObject({ replyTo: '', payload: place });
  await upload('a.txt', 'one');
  expect((await responses.next()).value).toMatchObject({ replyTo: '', payload: { case: 'event' } });
  expect(await ask('d', { case: 'unsubscribe', value: {} })).toMatchObject({ payload: { value: { kinds: [] } } });
  await upload('b.txt', 'two');
  expect(await ask('e', { case: 'ping', value: {} })).toMatchObject({ replyTo: 'e', payload: { case: 'pong' } });
  sent.end();
  expect(await responses.next()).toMatchObject({ done: true });
});

it('a task is reported until it completes', async () => {
  await upload('a.txt', 'one');
  const json = { chunk_ids: [`c_${hashHex(digestBlob(Buffer.from('one')).hash)}`] };
  const task = (await server.call('POST', '/api/v1/recovery/start', { json })).data;
  const taskId = String(task?.task_id);
  await expect.poll(() => since('0.0').then((all) => all.some(({ payload }) => payload.case === 'task'))).toBe(true);
  let last: unknown;
  for await (const reported of events.watchTask({ taskId })) last = reported.task;
  expect(last).toMatchObject({ kind: 'recovery', phase: Task_Phase.COMPLETED, doneCount: 1n, totalCount: 1n });
  const unknown = events.watchTask({ taskId: 't_0' })[Symbol.asyncIterator]();
  expect(await unknown.next().catch(errorCode)).toBe('not_found');
});

it('nodes and files are looked up in batches', async () => {
  const fileId = await upload('a.txt', 'one');
  expect(await events.batchGetFiles({ fileIds: [fileId, 'f_0'] })).toMatchObject({
    files: { [fileId]: { name: 'a.txt', size: 3n } },
  });
  const { nodes } = await events.batchGetNodes({ nodeIds: ['node-1', 'node-2'] });
  expect(Object.keys(nodes)).toEqual(['node-1']);
  expect(nodes['node-1']).toMatchObject({ online: true, address: server.url });
  expect(await events.batchGetNodes({ nodeIds: Array(1001).fill('a') }).catch(errorCode)).toBe('invalid_argument');
});
