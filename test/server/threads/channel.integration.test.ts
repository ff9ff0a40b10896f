import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { afterEach, beforeEach, expect, expectTypeOf, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { returnBuffer, takeBuffer } from '../../../src/base/node/buffers.js';
import { Channel, giveBack } from '../../../src/server/threads/channel.js';

let ports: { port1: MessagePort; port2: MessagePort };
const recorded: string[] = [];

const service = {
  double: (number: number) => 2 * number,
  record: (word: string) => void recorded.push(word),
  refuse() {
    throw new CairnError('conflict', 'no', { subject: { kind: 'file', id: 'a' } });
  },
  crash() {
    throw new TypeError('a defect');
  },
  wait: (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', () => resolve('canceled'))),
  /** Returns the length of the buffer that has arrived, and a view of a large one. */
  inspect: ([{ bytes }]: [{ bytes: Uint8Array }]) =>
    [bytes.buffer.byteLength, new Uint8Array(1000).subarray(1)] as const,
  lengthOf: (buffer: ArrayBuffer) => buffer.byteLength,
  fill: (buffer: ArrayBuffer, byte: number) => giveBack(new Uint8Array(buffer).fill(byte).buffer),
};

function connected() {
  const serving = new Channel<{ service: typeof service }, unknown>(ports.port1);
  serving.expose('service', service);
  const channel = new Channel<unknown, { service: typeof service }>(ports.port2);
  return { serving, channel, remote: channel.proxy('service'), notify: channel.notifier('service') };
}

beforeEach(() => {
  ports = new MessageChannel();
});
afterEach(() => ports.port1.close());

it('runs concurrent calls, in order with notifications', async () => {
  const { remote, notify } = connected();
  expectTypeOf(remote.double).toEqualTypeOf<(number: number) => Promise<number>>();
  notify.record('before');
  expect(await Promise.all([1, 2, 3].map((number) => remote.double(number)))).toEqual([2, 4, 6]);
  expect(recorded).toEqual(['before']);
});

it('coalesces equal calls of one turn, but never with a call that was already sent', async () => {
  const { channel, remote } = connected();
  const sent: number[] = [];
  const double = channel.coalesce((number: number) => {
    sent.push(number);
    return remote.double(number);
  });
  const results = [double(1), double(2), double(1)];
  await new Promise(setImmediate);
  expect(await Promise.all([...results, double(1)])).toEqual([2, 4, 2, 2]);
  expect(sent).toEqual([1, 2, 1]);
});

it('keeps the code and subject of an error, and reports any other exception as internal', async () => {
  const { remote } = connected();
  await expect(remote.refuse()).rejects.toMatchObject({ code: 'conflict', subject: { kind: 'file' } });
  await expect(remote.crash()).rejects.toMatchObject({ code: 'internal' });
});

it('forwards cancellation', async () => {
  const { remote } = connected();
  const stop = new AbortController();
  const waiting = remote.wait(stop.signal);
  stop.abort();
  expect(await waiting).toBe('canceled');
  expect(await remote.wait(AbortSignal.abort())).toBe('canceled');
});

it('sends only the bytes of a view, in both directions, and transfers a bare buffer', async () => {
  const { remote } = connected();
  const [length, view] = await remote.inspect([{ bytes: new Uint8Array(1000).subarray(10, 42) }]);
  expect([length, view.buffer.byteLength]).toEqual([32, 999]);
  const buffer = new ArrayBuffer(100);
  expect([await remote.lengthOf(buffer), buffer.byteLength]).toEqual([100, 0]);
});

it("puts the memory that a service gives back into the caller's pool", async () => {
  await connected().remote.fill(new ArrayBuffer(3 << 19), 7);
  const reused = takeBuffer(3 << 19);
  expect(reused.every((byte) => byte === 7)).toBe(true);
  returnBuffer(reused);
});

it('aborts the calls of a thread that has exited', async () => {
  const { serving, remote } = connected();
  const waiting = remote.wait(new AbortController().signal);
  await remote.double(1);
  serving.end();
  expect(await waiting).toBe('canceled');
});

it('fails pending and later calls once the other thread has exited', async () => {
  const { channel, remote, notify } = connected();
  const waiting = remote.wait(new AbortController().signal);
  channel.end();
  await expect(waiting).rejects.toMatchObject({ code: 'unavailable' });
  await expect(remote.double(1)).rejects.toMatchObject({ code: 'unavailable' });
  notify.record('dropped');
});
