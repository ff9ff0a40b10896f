// Differential test: a client gets the same responses with and without the fast path for blob GETs.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import type { Call } from '../../../src/api/common/call-log.js';
import { fastPathHeadersBytesMax } from '../../../src/api/common/get-fast-path-connections.js';
import type { ServingStatus } from '../../../src/api/common/serving-state.js';
import { httpHandler } from '../../../src/api/http/http-handler.js';
import { createCors } from '../../../src/api/listener/cors.js';
import { createDispatcher } from '../../../src/api/listener/dispatcher.js';
import { loopbackOriginCheck } from '../../../src/api/listener/origin-check.js';
import { createProtocolListener, type ProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createMetrics } from '../../../src/api/metrics/metrics.js';
import { hashHex, toDigest } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { systemRandom } from '../../../src/base/random.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { openAuthorizer } from '../../support/access/open-authorizer.js';
import { listenerDeps, streamMemory } from '../../support/servers/stream-memory.js';
import { seededRandom } from '../../support/simulation/random.js';
import { memoryOutboards } from '../../support/stores/memory-outboards.js';
import { ReadyStore } from '../../support/stores/ready-store.js';
import { settle } from '../../support/time/settle.js';

const blob = seededRandom(7).bytes(10_000);
const path = `/blobs/${hashHex(digestBlob(blob).hash)}`;
const line = `GET ${path} HTTP/1.1\r\n`;
const get = `${line}host: localhost\r\n\r\n`;
const rangeOf = (range: string) => `${line}host: localhost\r\nrange: ${range}\r\n\r\n`;
/** A refused request that closes the connection. */
const last = 'GET /blobs/none HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n';

let serving: { status: ServingStatus; disk: 'ok' };
let calls: Call[];
let store: ReadyStore;
/** The first has the fast path. */
let ports: ProtocolListener[];
let numbers: number[];
let fastPathCount: number;

async function open(corsOrigins: readonly string[] = [], authorizer = openAuthorizer): Promise<void> {
  store = await ReadyStore.of(blob);
  serving = { status: 'serving', disk: 'ok' };
  [calls, fastPathCount] = [[], 0];
  const http = httpHandler({
    store,
    outboards: memoryOutboards(store),
    authorizer,
    ...streamMemory(),
    random: systemRandom,
    logger: { error: () => {}, warn: () => {} },
    metrics: createMetrics({ connections: () => 0 }),
    serving,
    nextCallId: () => 'call',
    onCall: (call) => calls.push(call),
  });
  const dispatcher = createDispatcher({
    originCheck: loopbackOriginCheck({ allowedHosts: [], corsOrigins }),
    cors: createCors(corsOrigins),
    serving,
    clients: () => ({ http, rpc: undefined }),
    nodes: undefined,
    refuse: http.refuse,
    servesRpc: false,
    servesHttp: true,
  });
  const gets: typeof dispatcher.gets = {
    admits: (headers) => dispatcher.gets!.admits(headers),
    serve(get, socket) {
      const result = dispatcher.gets!.serve(get, socket);
      const count = (isServed: boolean) => {
        if (isServed) fastPathCount++;
        return isServed;
      };
      return typeof result === 'boolean' ? count(result) : result.then(count);
    },
  };
  ports = [gets, undefined].map((some) => createProtocolListener({ ...dispatcher, ...listenerDeps(), gets: some }));
  const bound = await Promise.all(ports.map((port) => port.listen({ host: '127.0.0.1', port: 0 })));
  numbers = bound.map(({ port }) => port);
}

beforeEach(() => open());
afterEach(async () => {
  for (const port of ports) {
    port.drain();
    port.destroy();
    await port.closed();
  }
});

interface Heard {
  text: string;
  isOver: boolean;
}

function dial(port: number): { socket: Socket; heard: Heard } {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  const heard: Heard = { text: '', isOver: false };
  socket.on('data', (piece) => {
    heard.text += piece.toString('latin1');
  });
  socket.on('error', () => {});
  socket.on('close', () => {
    heard.isOver = true;
  });
  return { socket, heard };
}

/**
 * Sends the pieces one by one, and returns all response lines without dates and boundaries. Waits for a response to
 * each whole request.
 */
async function responsesTo(port: number, pieces: readonly string[]): Promise<string[]> {
  const { socket, heard } = dial(port);
  for (const piece of pieces) {
    const before = heard.text.length;
    socket.write(piece, 'latin1');
    if (!piece.endsWith('\r\n\r\n')) await sleep(20).then(settle);
    else await expect.poll(() => heard.text.length > before || heard.isOver, { interval: 5 }).toBe(true);
  }
  await expect.poll(() => heard.text.length > 0 || heard.isOver, { interval: 5 }).toBe(true);
  if (!heard.isOver) socket.write(last);
  await expect.poll(() => heard.isOver, { interval: 5 }).toBe(true);
  return heard.text
    .replace(/^date: .*$/gim, '')
    .replace(/(--|boundary=)[0-9a-f]{32}/g, '$1')
    .split('\r\n')
    .sort();
}

describe('the response is the same', () => {
  it.each<{ name: string; pieces: string[]; fast?: number; corsOrigins?: string[] }>([
    { name: 'to a plain request', pieces: [get], fast: 1 },
    { name: 'to consecutive requests', pieces: [get, get, get], fast: 3 },
    {
      name: 'to a request with many headers',
      pieces: [`${line}Host: LOCALHOST:80\r\nUser-Agent: curl/8\r\nAccept: */*\r\nConnection: Keep-Alive\r\n\r\n`],
      fast: 1,
    },
    { name: 'when its headers change', pieces: [get, `${line}host: localhost\r\na: b\r\n\r\n`], fast: 2 },
    { name: 'for ranges', pieces: [rangeOf('bytes=1-5'), rangeOf('bytes=100-9999'), get], fast: 3 },
    { name: 'for a range beyond the blob', pieces: [rangeOf('bytes=1-10000')], fast: 1 },
    { name: 'for a range that ends before it begins', pieces: [rangeOf('bytes=5-4')] },
    { name: 'for a range that starts at the end', pieces: [rangeOf('bytes=10000-10001')] },
    { name: 'for a suffix range', pieces: [rangeOf('bytes=-5')], fast: 1 },
    { name: 'for several ranges', pieces: [rangeOf('bytes=1-2,5-6')], fast: 1 },
    { name: 'for an open range', pieces: [rangeOf('bytes=9000-')], fast: 1 },
    { name: 'for a malformed range', pieces: [get, rangeOf('bytes=--,-')], fast: 2 },
    { name: 'to a query', pieces: [get.replace(path, `${path}?a=b`)], fast: 1 },
    { name: 'to HEAD with a range', pieces: [rangeOf('bytes=1-5').replace('GET', 'HEAD'), get], fast: 2 },
    { name: 'to HEAD of an absent blob', pieces: [get.replace('GET', 'HEAD').replace(/[0-9a-f]{64}/, '0'.repeat(64))] },
    { name: 'to a condition that holds', pieces: [rangeOf('bytes=1-5\r\nif-match: *')], fast: 1 },
    { name: 'to a condition that fails', pieces: [get, `${line}host: localhost\r\nif-match: "a"\r\n\r\n`], fast: 1 },
    {
      name: 'for an unmodified blob',
      pieces: [get, `${line}host: localhost\r\nif-none-match: *\r\n\r\n`, get],
      fast: 3,
    },
    { name: 'for two Range headers', pieces: [rangeOf('bytes=1-5\r\nrange: bytes=1-6')] },
    { name: 'for a range with If-Range', pieces: [rangeOf('bytes=1-5\r\nif-range: "other"')], fast: 1 },
    { name: 'for a range after a bare CR', pieces: [rangeOf('x\rrange: bytes=1-5')] },
    {
      name: 'for a range inside another header',
      pieces: [`${line}host: localhost\r\na: b\rrange: bytes=1-5\r\n\n\r\n`],
    },
    {
      name: 'for a range between a bare CR and LF',
      pieces: [`${line}a: b\rrange: bytes=1-5\r\n\nhost: localhost\r\n\r\n`],
    },
    { name: 'for a range after the end of the head', pieces: [`${get}range: bytes=1-5\r\n`] },
    { name: 'for a range of an absent blob', pieces: [rangeOf('bytes=1-5').replace(/[0-9a-f]{64}/, '0'.repeat(64))] },
    { name: 'to a request in pieces', pieces: [get.slice(0, 50), get.slice(50, 95), get.slice(95)] },
    { name: 'to a request whose headers come later', pieces: [line, 'host: example.com\r\n\r\n'] },
    { name: 'to pipelined requests', pieces: [get + get, get] },
    { name: 'to HEAD', pieces: [get.replace('GET', 'HEAD')], fast: 1 },
    { name: 'for an absent blob', pieces: [get.replace(/[0-9a-f]{64}/, '0'.repeat(64)), get] },
    { name: 'to an upper-case path', pieces: [get.replace(path, path.toUpperCase())] },
    { name: 'to an invalid digest', pieces: [get.replace(path, '/blobs/blake3:xyz')] },
    { name: 'for a range of an invalid digest', pieces: [rangeOf('bytes=1-5').replace(path, '/blobs/xyz')] },
    { name: 'for a range of an invalid tree', pieces: [rangeOf('bytes=1-5').replace(path, '/trees/%ff/a')] },
    { name: 'for a range of another route', pieces: [rangeOf('bytes=1-5').replace(path, '/livez')] },
    { name: 'to HTTP/1.0', pieces: [`GET ${path} HTTP/1.0\r\n\r\n`] },
    { name: 'to the last request of a connection', pieces: [`${line}host: localhost\r\nconnection: close\r\n\r\n`] },
    { name: 'to a request with a body', pieces: [`${line}host: localhost\r\ncontent-length: 3\r\n\r\nwhy`] },
    { name: 'to a body in chunks', pieces: [`${line}host: localhost\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n`] },
    { name: 'to a request without a host', pieces: [`${line}accept: */*\r\n\r\n`] },
    { name: 'to a request without headers', pieces: [`${line}\r\n`] },
    { name: 'to a request with two hosts', pieces: [`${line}host: localhost\r\nHost: localhost\r\n\r\n`] },
    { name: 'to a request for another server', pieces: [`${line}host: example.com\r\n\r\n`] },
    { name: 'to a cross-site request', pieces: [`${line}host: localhost\r\norigin: http://example.com\r\n\r\n`] },
    { name: 'with CORS configured', pieces: [get], corsOrigins: ['http://example.com'], fast: 1 },
    { name: 'to a folded header', pieces: [`${line}host: localhost\r\na: b\r\n c\r\n\r\n`] },
    { name: 'to a space before a colon', pieces: [`${line}host : localhost\r\n\r\n`] },
    { name: 'to bare line feeds', pieces: [get.replaceAll('\r', '')] },
    { name: 'to non-ASCII characters', pieces: [`${line}host: localhost\r\na: \u00e4\r\n\r\n`] },
    {
      name: 'to long headers',
      pieces: [`${line}host: localhost\r\na: ${'b'.repeat(fastPathHeadersBytesMax)}\r\n\r\n`],
    },
    { name: 'to garbage after a request', pieces: [get, 'nonsense\r\n\r\n'], fast: 1 },
  ])('$name', async ({ pieces, fast = 0, corsOrigins }) => {
    if (corsOrigins !== undefined) await open(corsOrigins);
    const [first, second] = [await responsesTo(numbers[0]!, pieces), await responsesTo(numbers[1]!, pieces)];
    expect(first).toEqual(second);
    expect(fastPathCount).toBe(fast);
    await expect.poll(() => calls.length % 2).toBe(0);
    const records = calls.map((call) => ({ ...call, peer: '', milliseconds: 0 }));
    expect(records.slice(0, calls.length / 2)).toEqual(records.slice(calls.length / 2));
  });
});

it('records the account of a token, and a refusal once, as the general handler does', async () => {
  await open([], {
    ...openAuthorizer,
    isOpen: () => false,
    async admit({ authorization }) {
      if (authorization === 'Bearer good') return { ...unrestrictedPrincipal, name: 'ann' };
      throw new CairnError('unauthenticated', 'invalid token');
    },
  });
  const pieces = ['good', 'good', 'bad'].map(
    (token) => `${line}host: localhost\r\nauthorization: Bearer ${token}\r\n\r\n`,
  );
  expect(await responsesTo(numbers[0]!, pieces)).toEqual(await responsesTo(numbers[1]!, pieces));
  expect(fastPathCount).toBe(2);
  await expect.poll(() => calls.length).toBe(8);
  const records = calls.map((call) => ({ ...call, peer: '', milliseconds: 0 }));
  expect(records.slice(0, 4)).toEqual(records.slice(4));
  expect(records[0]).toMatchObject({ account: 'ann', code: 'ok' });
});

it('responds to a client that half-closes, then closes', async () => {
  const { socket, heard } = dial(numbers[0]!);
  socket.end(get);
  await expect.poll(() => heard.isOver).toBe(true);
  expect(heard.text).toMatch(/^HTTP\/1\.1 200 OK/);
});

it('while draining, sends Connection: close, and closes idle connections', async () => {
  const [idle, asking] = [dial(numbers[0]!), dial(numbers[0]!)];
  for (const { socket, heard } of [idle, asking]) {
    socket.write(get);
    await expect.poll(() => heard.text.length).toBeGreaterThan(blob.length);
  }
  serving.status = 'draining';
  asking.socket.write(get);
  await expect.poll(() => asking.heard.isOver).toBe(true);
  expect(asking.heard.text).toMatch(/connection: close/i);
  expect(idle.heard.isOver).toBe(false);
  ports[0]!.drain();
  await expect.poll(() => idle.heard.isOver).toBe(true);
});

it('hands a client that does not read over to Node, and records canceled calls', async () => {
  const { socket } = dial(numbers[0]!);
  socket.pause();
  // More than the kernel buffers for one connection.
  const countMax = 5000;
  let count = 0;
  for (let isLeft = false; !isLeft && count < countMax; count++) {
    socket.write(get);
    await expect.poll(() => fastPathCount > count || store.readsNow > fastPathCount, { interval: 1 }).toBe(true);
    isLeft = fastPathCount === count;
  }
  expect(count).toBeLessThan(countMax);
  socket.destroy();
  await expect.poll(() => calls.map(({ code }) => code)).toContain('canceled');
});

describe('a long range', () => {
  /** More than the kernel buffers for one connection. */
  const size = 32 * 2 ** 20;

  /** Requests the range without reading it, and returns when its first bytes have arrived. */
  async function begin(damagedFrom = size) {
    const close = vi.fn(async () => {});
    vi.spyOn(store, 'open').mockImplementation(async (hash) => ({
      digest: toDigest(hash, size),
      localPath: undefined,
      close,
      async read({ start, end }) {
        if (end > damagedFrom) throw new CairnError('corrupt', 'damaged');
        return new Uint8Array(end - start);
      },
    }));
    const { socket, heard } = dial(numbers[0]!);
    socket.write(rangeOf('bytes=1-'));
    await once(socket, 'data');
    socket.pause();
    const expectEnd = async (code: string) => {
      await expect.poll(() => calls.map((call) => call.code)).toEqual([code]);
      socket.resume();
      await expect.poll(() => heard.isOver).toBe(true);
      expect(heard.text.length).toBeLessThan(size);
      expect([fastPathCount, close.mock.calls.length]).toEqual([1, 1]);
    };
    return { socket, heard, expectEnd };
  }

  it('gets an error response if its first piece is damaged', async () => {
    expect((await begin(0)).heard.text).toMatch(/^HTTP\/1\.1 500 /);
  });

  it('is cut off at later damage', async () => (await begin(70_000)).expectEnd('corrupt'));

  it('is released if the client disconnects', async () => {
    const { socket, expectEnd } = await begin();
    socket.destroy();
    await expectEnd('canceled');
  });

  it('is cut off when its caller loses the permission', async ({ onTestFinished }) => {
    const watch = vi.spyOn(openAuthorizer, 'watch');
    onTestFinished(() => watch.mockRestore());
    const { expectEnd } = await begin();
    watch.mock.calls[0]![2](new CairnError('unauthenticated', 'revoked'));
    await expectEnd('unauthenticated');
  });

  it('is cut off if the client stalls', async ({ onTestFinished }) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const { expectEnd } = await begin();
    vi.advanceTimersByTime(connectionLimits.stalledBodyMillisecondsMax);
    await expectEnd('timeout');
  });
});

describe('a range that takes a while to read', () => {
  let resume: () => void;
  let openCount: number;
  let reads: ('damaged' | 'whole')[];

  beforeEach(() => {
    [openCount, reads] = [0, []];
    const whenOn = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const open = store.open.bind(store);
    vi.spyOn(store, 'open').mockImplementation(async (hash) => {
      const handle = (await open(hash))!;
      openCount++;
      return {
        digest: handle.digest,
        localPath: undefined,
        async read(range) {
          await whenOn;
          if (reads.shift() === 'damaged') throw new CairnError('corrupt', 'damaged');
          return handle.read(range);
        },
        async close() {
          openCount--;
          await handle.close();
        },
      };
    });
  });

  it('is sent before the next response, and before a drain ends', async () => {
    const { socket, heard } = dial(numbers[0]!);
    socket.write(rangeOf('bytes=0-99'));
    await expect.poll(() => openCount).toBe(1);
    socket.write(get);
    ports[0]!.drain();
    resume();
    await expect.poll(() => heard.isOver).toBe(true);
    expect(heard.text).toMatch(/^HTTP\/1\.1 206 /);
    expect(heard.text.split('\r\n\r\n')[1]!.slice(0, 100)).toBe(Buffer.from(blob.subarray(0, 100)).toString('latin1'));
    expect(openCount).toBe(0);
  });

  it('is retried by the general handler if it fails', async () => {
    reads = ['damaged', 'whole'];
    const { socket, heard } = dial(numbers[0]!);
    socket.write(rangeOf('bytes=0-99'));
    resume();
    await expect.poll(() => heard.text).toMatch(/^HTTP\/1\.1 206 /);
    expect([fastPathCount, openCount]).toEqual([0, 0]);
    socket.destroy();
  });

  it('is sent to a client that half-closes', async () => {
    const { socket, heard } = dial(numbers[0]!);
    socket.end(rangeOf('bytes=0-99'));
    await expect.poll(() => openCount).toBe(1);
    await sleep(50);
    resume();
    await expect.poll(() => heard.isOver).toBe(true);
    expect(heard.text).toMatch(/^HTTP\/1\.1 206 /);
  });

  it('is released if the client disconnects', async () => {
    const { socket } = dial(numbers[0]!);
    socket.write(rangeOf('bytes=0-99'));
    await expect.poll(() => openCount).toBe(1);
    socket.destroy();
    resume();
    await expect.poll(() => ports[0]!.connections()).toBe(0);
    expect([openCount, calls.length]).toEqual([0, 1]);
  });
});

it('closes a connection that has been idle for the time that its responses announce, and no sooner', async ({
  onTestFinished,
}) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const { socket } = dial(numbers[0]!);
  const closed = once(socket, 'close');
  for (const _ of [1, 2, 3]) {
    socket.write(get);
    await Promise.race([once(socket, 'data'), closed]);
    vi.advanceTimersByTime(connectionLimits.idleConnectionMillisecondsMax - 1);
  }
  expect(fastPathCount).toBe(3);
  vi.advanceTimersByTime(connectionLimits.idleConnectionMillisecondsMax / 4);
  await closed;
});
