// How a session handles frames that ordinary clients do not send, or not in this order. Ordinary clients are tested
// with the protocol handlers, and h2spec checks conformance (test/clients/h2spec.nightly.system.test.ts).

import { type AddressInfo, createServer, type Server } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { windowGrowthBytes } from '../../../src/base/network/window-estimate.js';
import { floodTokensCountMax } from '../../../src/lib/http2/flood-budget.js';
import { HeaderBlock } from '../../../src/lib/http2/header-block.js';
import { OpenStreams, streamsPerSessionCountMin } from '../../../src/lib/http2/open-streams.js';
import { overdraftBytes, overdraftsCountMax, overdrawnBytesMax } from '../../../src/lib/http2/overdraft.js';
import { errorCodes, frameFlags, frameTypes, settingNames } from '../../../src/lib/http2/protocol.js';
import type { ServerStream, StreamListener } from '../../../src/lib/http2/server-stream.js';
import { goAwayMillisecondsMax, Session, silentSessionMilliseconds } from '../../../src/lib/http2/session.js';
import {
  data,
  frame,
  numbers,
  ordinary,
  preface,
  RawHttp2,
  request,
  setting,
} from '../../support/protocols/raw-http2.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const { data: dataType, headers, continuation, ping, priority, resetStream, settings, windowUpdate } = frameTypes;
const { endHeaders, endStream } = frameFlags;
const head = new HeaderBlock({ ':status': 200 });
const largeHead = new HeaderBlock({ ':status': 200, 'x-large': 'x'.repeat(60_000) });

/** A stream that the test controls. */
interface Taken extends ServerStream {
  received: string;
  /** `open` until the request is complete or interrupted. */
  state: 'open' | 'complete' | 'closed';
  /** How many times `closed` was called. */
  closings: number;
}

let clock: ManualClock;
let budget: ByteBudget;
let server: Server;
let sessions: Session[];
let streams: Taken[];
let client: RawHttp2;
let exceptions: unknown[];
/** Streams of all sessions. */
const streamsCountMax = 300;

beforeEach(async () => {
  clock = new ManualClock();
  budget = new ByteBudget(2 * connectionLimits.baseStreamWindowBytes);
  sessions = [];
  streams = [];
  exceptions = [];
  const openStreams = new OpenStreams(streamsCountMax);
  const onException = (error: unknown) => void exceptions.push(error);
  const onStream = (stream: ServerStream) => {
    const taken = Object.assign(stream, { received: '', state: 'open', closings: 0 }) as Taken;
    streams.push(taken);
    const listener: StreamListener = {
      data(piece) {
        if (taken.headers[':path'] === '/throws') throw new Error('a defect');
        taken.received += piece.length > 100 ? '…' : piece;
        if (!taken.headers['x-held']) taken.taken(piece.length);
      },
      end() {
        taken.state = 'complete';
        if (taken.headers[':path'] === '/') respond(taken, 'done');
        if (taken.headers[':path'] === '/miss') taken.respond(head, true);
        if (taken.headers[':path'] === '/trailers') {
          taken.respond(head);
          taken.end(new HeaderBlock({ 'grpc-status': 5 }));
        }
        if (taken.headers[':path'] === '/large') taken.respond(largeHead, true);
      },
      closed() {
        taken.closings++;
        if (taken.state === 'open') taken.state = 'closed';
      },
    };
    stream.listen(listener);
  };
  server = createServer((socket) => {
    sessions.push(
      new Session(socket, { clock, budget, settingsMilliseconds: 1000, openStreams, onStream, onException }),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  client = RawHttp2.open(portOf());
});
afterEach(() => {
  client.socket.destroy();
  server.close();
  expect(exceptions).toEqual([]);
});

const portOf = () => (server.address() as AddressInfo).port;

function respond(stream: ServerStream, body: string): void {
  stream.respond(head);
  stream.write(Buffer.from(body));
  stream.end(undefined);
}

/** Resolves when the server has seen everything that was sent. */
async function settled(): Promise<void> {
  const before = client.of(ping).length;
  client.send(frame(ping, 0, 0, new Uint8Array(8)));
  await expect.poll(() => client.of(ping).length > before || client.hasEnded).toBe(true);
}

async function awaitResponse(streamId: number): Promise<void> {
  await expect.poll(() => client.of(dataType, streamId).some(({ flags }) => (flags & endStream) !== 0)).toBe(true);
}

const times = (count: number, bytes: Uint8Array) => Buffer.concat(new Array<Uint8Array>(count).fill(bytes));
const flood = floodTokensCountMax + 10;

describe('a peer that breaks the rules', () => {
  const open = request(1, { ':path': '/held' }, 0);
  it.each([
    { name: 'a PING flood', sent: [times(flood, frame(ping, 0, 0, new Uint8Array(8)))], code: 11 },
    { name: 'a SETTINGS flood', sent: [times(flood, frame(settings))], code: 11 },
    { name: 'a PRIORITY flood', sent: [times(flood, frame(priority, 0, 3, new Uint8Array(5)))], code: 11 },
    { name: 'a flood of unknown frames', sent: [times(flood, frame(99))], code: 11 },
    { name: 'a flood of empty DATA', sent: [open, times(flood, data(1, ''))], code: 11 },
    {
      name: 'a flood of tiny window updates',
      sent: [open, times(flood, frame(windowUpdate, 0, 1, numbers(1)))],
      code: 11,
    },
    { name: 'a RST_STREAM flood', sent: [request(1), times(flood, frame(resetStream, 0, 1, numbers(8)))], code: 11 },
    {
      name: 'a CONTINUATION flood',
      sent: [frame(headers, 0, 1, new Uint8Array(1).fill(0x82)), times(1000, frame(continuation, 0, 1))],
      code: 11,
    },
    {
      name: 'headers that are interrupted',
      sent: [frame(headers, 0, 1), frame(ping, 0, 0, new Uint8Array(8))],
      code: 1,
    },
    { name: 'headers that are interrupted by data', sent: [frame(headers, 0, 1), data(1, 'x')], code: 1 },
    { name: 'an unexpected CONTINUATION', sent: [frame(continuation, endHeaders, 1)], code: 1 },
    { name: 'headers that cannot be read', sent: [frame(headers, endHeaders, 1, Uint8Array.of(0xbe))], code: 9 },
    { name: 'an even stream id', sent: [request(2)], code: 1 },
    { name: 'a push', sent: [frame(frameTypes.pushPromise, 0, 1)], code: 1 },
    { name: 'data for no stream', sent: [data(5, 'x')], code: 1 },
    { name: 'a stream id that decreases', sent: [request(3), request(1)], code: 5 },
    { name: 'a flood of empty late DATA', sent: [request(1), times(flood, data(1, '', endStream))], code: 11 },
    {
      name: 'a flood of DATA for closed streams',
      sent: [request(2 * flood + 1), Buffer.concat(Array.from({ length: flood }, (_, at) => data(2 * at + 1, 'x')))],
      code: 11,
    },
    { name: 'a padding as long as its frame', sent: [open, frame(dataType, 8, 1, Uint8Array.of(1))], code: 1 },
    { name: 'a window that overflows', sent: [frame(windowUpdate, 0, 0, numbers(2 ** 31 - 1))], code: 3 },
    { name: 'a window update of 0', sent: [frame(windowUpdate, 0, 0, numbers(0))], code: 1 },
    {
      name: 'a window that is too large from the start',
      sent: [setting(settingNames.initialWindowSize, 2 ** 31)],
      code: 3,
    },
    { name: 'frames that are too small', sent: [setting(settingNames.maxFrameSize, 16_383)], code: 1 },
    { name: 'a ping that is too short', sent: [frame(ping, 0, 0, new Uint8Array(7))], code: 6 },
  ])('gets GOAWAY for $name, and the connection ends', async ({ sent, code }) => {
    client.send(...sent);
    await expect.poll(() => client.farewells).toEqual([code]);
    const [farewell] = client.of(frameTypes.goAway);
    expect(farewell!.payload.toString('latin1', 8)).toMatch(/^[a-z0-9_ ]+/i);
    client.socket.end();
    await expect.poll(() => client.hasEnded).toBe(true);
    expect(streams.every(({ isClosed }) => isClosed)).toBe(true);
  });

  it.each([
    { name: 'no HTTP/2 at all', greeting: Buffer.from('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n') },
    { name: 'no settings first', greeting: Buffer.concat([preface, request(1)]) },
  ])('gets GOAWAY for $name', async ({ greeting }) => {
    const other = RawHttp2.open(portOf(), greeting);
    await expect.poll(() => other.farewells).toEqual([errorCodes.protocolError]);
    other.socket.destroy();
  });

  it('is disconnected if it never sends SETTINGS', async () => {
    const other = RawHttp2.open(portOf(), preface);
    await expect.poll(() => other.of(settings).length).toBe(1);
    clock.advance(1000);
    await expect.poll(() => other.hasEnded).toBe(true);
    expect(client.hasEnded).toBe(false);
  });
});

it('allows a WINDOW_UPDATE and a PING after every response, at any rate', async () => {
  const measures = frame(ping, 0, 0, new Uint8Array(8));
  client.send(times(floodTokensCountMax - 1, measures));
  for (const id of [1, 3, 5, 7]) {
    client.send(request(id));
    await awaitResponse(id);
    client.send(frame(windowUpdate, 0, 0, numbers('done'.length)), measures);
  }
  await awaitResponse(7);
  client.send(request(9));
  await awaitResponse(9);
  expect(client.farewells).toEqual([]);
});

it.each(['/miss', '/trailers'])('counts a response without DATA as progress, but only once: %s', async (path) => {
  const measures = frame(ping, 0, 0, new Uint8Array(8));
  client.send(times(floodTokensCountMax - 2, measures));
  for (const id of [1, 3, 5, 7]) {
    client.send(request(id, { ':path': path }, 0), frame(windowUpdate, 0, id, numbers(5)), data(id, 'x', endStream));
    await expect.poll(() => client.of(headers, id).some(({ flags }) => (flags & endStream) !== 0)).toBe(true);
  }
  expect(client.farewells).toEqual([]);
  client.send(times(20, measures));
  await expect.poll(() => client.farewells).toEqual([errorCodes.enhanceYourCalm]);
});

it('stops reading while the peer does not read its responses', async () => {
  client.socket.pause();
  const isHeldUp = () => streams[0]?.socket.isPaused() === true;
  let count = 0;
  for (; !isHeldUp(); count++) {
    client.send(request(2 * count + 1, { ':path': '/large' }));
    await new Promise(setImmediate);
  }
  client.socket.resume();
  await expect.poll(() => client.of(headers).length).toBe(count);
  expect(streams.every(({ closings }) => closings === 1)).toBe(true);
});

describe('a stream error', () => {
  it.each([
    { name: 'malformed headers', sent: [request(1, { ':x': '' })], code: 1 },
    { name: 'more bytes than announced', sent: [request(1, { 'content-length': 1 }, 0), data(1, 'xy')], code: 1 },
    { name: 'fewer bytes than announced', sent: [request(1, { 'content-length': 3 }, 0), data(1, 'xy', 1)], code: 1 },
    { name: 'an invalid content-length', sent: [request(1, { 'content-length': 'x' })], code: 1 },
    {
      name: 'more than its window',
      sent: [request(1, { 'x-held': 1 }, 0), times(9, data(1, new Uint8Array(16_384)))],
      code: 3,
    },
    { name: 'DATA after END_STREAM', sent: [request(1, { ':path': '/held' }), data(1, 'x')], code: 5 },
    { name: 'HEADERS after END_STREAM', sent: [request(1, { ':path': '/held' }), request(1)], code: 5 },
    {
      name: "DATA after the client's own reset, as from grpc-java",
      sent: [request(1, {}, 0), frame(resetStream, 0, 1, numbers(8)), times(flood, data(1, 'x'))],
      code: 5,
    },
    { name: 'trailers without an end', sent: [request(1, {}, 0), request(1, {}, 0)], code: 1 },
    {
      name: 'a window that overflows',
      sent: [request(1, { ':path': '/held' }), frame(windowUpdate, 0, 1, numbers(2 ** 31 - 1))],
      code: 3,
    },
  ])('resets only that stream: $name', async ({ sent, code }) => {
    client.send(...sent, request(5));
    await awaitResponse(5);
    expect(client.resets).toEqual({ 1: code });
    expect(client.farewells).toEqual([]);
    expect(streams.filter((stream) => stream.headers[':path'] !== '/').every(({ isClosed }) => isClosed)).toBe(true);
  });

  it('gets an error response for oversized headers or an unsupported method', async () => {
    const large = Array.from({ length: 30 }, () => 'x'.repeat(3000));
    const { bytes } = new HeaderBlock({ ...ordinary, large });
    const parts = Array.from({ length: 6 }, (_, index) => bytes.subarray(index * 15_000, (index + 1) * 15_000));
    const bomb = Buffer.concat([
      Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]),
      Buffer.alloc(4000, 'x'),
      Buffer.alloc(99, 0xbe),
    ]);
    client.send(frame(headers, endHeaders | endStream, 1, bomb));
    await expect.poll(() => client.of(headers, 1).length).toBe(1);
    expect(client.fields(client.of(headers, 1)[0]!)).toEqual([':status: 431']);
    const connect = new HeaderBlock({ ':method': 'CONNECT', ':authority': 'a' }).bytes;
    client.send(frame(headers, endHeaders, 3, connect));
    await expect.poll(() => client.of(headers, 3).length).toBe(1);
    expect(client.fields(client.of(headers, 3)[0]!)).toEqual([':status: 405']);
    client.send(frame(headers, 0, 5, parts[0]), ...parts.slice(1).map((part) => frame(continuation, 0, 5, part)));
    await expect.poll(() => client.farewells).toEqual([errorCodes.enhanceYourCalm]);
  });

  it('is raised for streams above the limit', async () => {
    const ids = Array.from({ length: connectionLimits.streamsPerSessionCountMax + 2 }, (_, index) => 2 * index + 1);
    client.send(...ids.map((id) => request(id, { ':path': '/held' })));
    await settled();
    const refused = Object.fromEntries(ids.slice(-2).map((id) => [id, errorCodes.refusedStream]));
    expect(client.resets).toEqual(refused);
  });
});

describe('send windows', () => {
  it('block a response, however they grow and shrink', async () => {
    client.send(setting(settingNames.initialWindowSize, 0), request(1));
    await settled();
    expect([client.of(headers, 1).length, client.body(1).toString()]).toEqual([1, '']);
    client.send(frame(windowUpdate, 0, 1, numbers(2)));
    await settled();
    // A reduced window may become negative.
    client.send(setting(settingNames.initialWindowSize, 3), setting(settingNames.initialWindowSize, 0));
    await settled();
    const soFar = client.body(1).toString();
    expect('done'.startsWith(soFar)).toBe(true);
    client.send(frame(windowUpdate, 0, 1, numbers(4)));
    await awaitResponse(1);
    expect(client.body(1).toString()).toBe('done');
  });

  it('may shrink while the connection window blocks a response', async () => {
    client.send(setting(settingNames.initialWindowSize, 1_000_000), request(1, { ':path': '/held' }));
    await expect.poll(() => streams.length).toBe(1);
    respond(streams[0]!, 'x'.repeat(100_000));
    await expect.poll(() => client.body(1).length).toBe(65_535);
    client.send(setting(settingNames.initialWindowSize, 10), frame(windowUpdate, 0, 0, numbers(200_000)));
    await settled();
    expect(client.body(1).length).toBe(65_535);
    client.send(frame(windowUpdate, 0, 1, numbers(100_000)));
    await awaitResponse(1);
    expect(client.body(1).length).toBe(100_000);
  });

  it('of the connection are shared round-robin', async () => {
    client.send(setting(settingNames.initialWindowSize, 1_000_000));
    client.send(request(1, { ':path': '/held' }), request(3, { ':path': '/held' }));
    await expect.poll(() => streams.map(({ state }) => state)).toEqual(['complete', 'complete']);
    for (const stream of streams) respond(stream, 'x'.repeat(100_000));
    await expect.poll(() => client.body(1).length + client.body(3).length).toBe(65_535);
    expect(Math.abs(client.body(1).length - client.body(3).length)).toBeLessThanOrEqual(16_384);
    client.send(frame(windowUpdate, 0, 0, numbers(200_000)));
    await Promise.all([awaitResponse(1), awaitResponse(3)]);
    expect([client.body(1).length, client.body(3).length]).toEqual([100_000, 100_000]);
  });
});

describe('receive windows', () => {
  const block = new Uint8Array(16_384);
  const granted = (streamId: number) =>
    client.of(windowUpdate, streamId).reduce((sum, { payload }) => sum + payload.readUInt32BE(0), 0);

  it('reopen as bytes are consumed, and grow for a busy stream within the budget', async () => {
    const upload = async (streamId: number) => {
      client.send(request(streamId, {}, 0));
      const bytes = windowGrowthBytes + connectionLimits.streamWindowBytes;
      for (let sent = 0; sent < bytes; sent += block.length) {
        await expect.poll(() => granted(streamId) + connectionLimits.streamWindowBytes - sent).toBeGreaterThan(0);
        client.send(data(streamId, block));
      }
      await settled();
      return granted(streamId);
    };
    const extra = connectionLimits.baseStreamWindowBytes - connectionLimits.streamWindowBytes;
    const widened = [await upload(1), await upload(3), await upload(5)].map((bytes) => bytes > extra);
    // The budget covers two base windows, and one doubling of the third.
    expect(widened.filter(Boolean).length).toBe(2);
    expect(budget.takenBytes).toBe(2 * extra + connectionLimits.streamWindowBytes);
    client.socket.destroy();
    await expect.poll(() => budget.takenBytes).toBe(0);
  });

  describe('on a link with latency', () => {
    const mib = 2 ** 20;
    beforeEach(async () => {
      await settled();
      client.socket.destroy();
      budget = new ByteBudget(memoryLimits.streamBudgetBytes);
      client = RawHttp2.open(portOf());
      await settled();
      clock.advance(50);
      client.send(frame(settings, frameFlags.ack, 0, new Uint8Array(0)));
    });

    /** Reports what the window and the link allow as consumed, for five round trips. Returns the window in MiB. */
    async function windowAfter(streamId: number, linkBytes: number, path = '/held'): Promise<number> {
      client.send(request(streamId, { ':path': path }, 0));
      await settled();
      const stream = streams.at(-1)!;
      if (path === '/refused') stream.respond(head, true);
      const takenBefore = budget.takenBytes;
      let sent = 0;
      for (let round = 0; round < 5; round++) {
        const end = Math.min(sent + linkBytes, granted(streamId) + connectionLimits.streamWindowBytes);
        for (; sent < end; sent += block.length) stream.taken(block.length);
        await settled();
        clock.advance(50);
      }
      return (budget.takenBytes - takenBefore + connectionLimits.streamWindowBytes) / mib;
    }

    it('cover four round trips', async () => {
      expect([await windowAfter(1, mib / 8), await windowAfter(3, mib)]).toEqual([1, 4]);
    });

    it('leave the base size to later streams, and return their memory', async () => {
      const sizes = [];
      for (const streamId of [1, 3, 5]) sizes.push(await windowAfter(streamId, 64 * mib));
      expect(sizes).toEqual([16, 8, 1]);
      client.socket.destroy();
      await expect.poll(() => budget.takenBytes).toBe(0);
    });

    it('stop at the base size for a refused request', async () => {
      expect(await windowAfter(1, 64 * mib, '/refused')).toBe(1);
    });
  });

  describe('of a used connection', () => {
    const [narrow, wide] = [connectionLimits.streamWindowBytes, connectionLimits.streamWindowBytes + overdraftBytes];
    const ack = frame(settings, frameFlags.ack);
    const changes = () =>
      client.of(settings).flatMap(({ payload }) => (payload.length === 6 ? payload.readUInt32BE(2) : []));
    const stall = (streamId: number) =>
      client.send(request(streamId, { 'x-held': 1 }, 0), times(wide / block.length, data(streamId, block)));
    async function use(streamId = 1): Promise<number[]> {
      client.send(request(streamId, {}, 0), times(5, data(streamId, block)), data(streamId, '', endStream));
      await awaitResponse(streamId);
      return changes();
    }

    it('start wide, until streams leave too much unconsumed', async () => {
      expect(await use()).toEqual([wide]);
      for (const streamId of [3, 5, 7, 9, 11]) stall(streamId);
      client.send(ack, ack);
      await settled();
      const credit = granted(0);
      stall(13);
      await settled();
      expect([changes(), granted(0), client.resets]).toEqual([[wide, narrow], credit, {}]);

      client.send(ack, data(3, '', endStream));
      stall(15);
      expect(await use(17)).toEqual([wide, narrow]);
      expect(granted(0)).toBeGreaterThan(credit + wide);
      expect(client.resets).toEqual({ 15: errorCodes.flowControlError });

      for (const stream of streams) stream.reset(errorCodes.cancel);
      expect(await use(19)).toEqual([wide, narrow, wide]);
    });

    /** Opens these streams under an overdraft, and acknowledges its revocation. */
    async function revokeWhileOpen(...streamIds: number[]): Promise<void> {
      await use();
      client.send(ack, ack, ...streamIds.map((id) => request(id, { 'x-held': 1 }, 0)));
      for (const _ of [1, 2]) {
        await settled();
        clock.advance(silentSessionMilliseconds);
      }
      await settled();
      expect(changes()).toEqual([wide, narrow]);
      client.send(ack);
    }
    const fill = (streamId: number) => client.send(times(wide / block.length, data(streamId, block)));

    it('stay wide for a request that was open when they became narrow', async () => {
      await revokeWhileOpen(3);
      fill(3);
      stall(5);
      await settled();
      expect(client.resets).toEqual({ 5: errorCodes.flowControlError });
    });

    it('become wide again while such a request is still open', async () => {
      await revokeWhileOpen(3);
      client.send(request(5, {}, 0), times(4, data(5, block)));
      await expect.poll(() => granted(5)).toBeGreaterThan(0);
      client.send(data(5, block), data(5, '', endStream));
      await awaitResponse(5);
      expect(changes()).toEqual([wide, narrow, wide]);
    });

    it('stay wide only for as many bytes as the connection could have had in flight', async () => {
      const ids = Array.from({ length: 30 }, (_, index) => 3 + 2 * index);
      await revokeWhileOpen(...ids);
      for (const id of ids) {
        fill(id);
        await settled();
      }
      const keptBytes = (ids.length - Object.keys(client.resets).length) * overdraftBytes;
      expect(keptBytes).toBeGreaterThan(overdrawnBytesMax + connectionLimits.sessionWindowBytes);
      expect(keptBytes).toBeLessThan(
        overdrawnBytesMax + connectionLimits.sessionWindowBytes + 2 * connectionLimits.frameBytesMax,
      );
    });

    it('stay narrow after a refused request', async () => {
      client.send(request(1, {}, 0));
      await settled();
      streams[0]!.respond(head, true);
      client.send(times(5, data(1, block)), data(1, '', endStream));
      await settled();
      expect(changes()).toEqual([]);
    });

    it('become narrow when no request has needed them for a while', async () => {
      await use();
      for (const want of [[wide], [wide, narrow]]) {
        clock.advance(silentSessionMilliseconds);
        await settled();
        expect(changes()).toEqual(want);
      }
    });

    it('start wide on only a few connections at a time', async () => {
      const others: RawHttp2[] = [];
      while (others.length < overdraftsCountMax) {
        expect(await use()).toEqual([wide]);
        others.push(client);
        client = RawHttp2.open(portOf());
      }
      expect(await use()).toEqual([]);
      for (const { socket } of others) socket.destroy();
      await new Promise((resolve) => streams[0]!.socket.once('close', resolve));
      expect(await use(3)).toEqual([wide]);
    });
  });

  it('stay closed while bytes are unconsumed', async () => {
    client.send(request(1, { 'x-held': 1 }, 0), times(4, data(1, block)), request(3, {}, 0), data(3, 'x', endStream));
    await awaitResponse(3);
    expect(granted(1)).toBe(0);
    streams[0]!.taken(4 * block.length);
    await expect.poll(() => granted(1)).toBeGreaterThanOrEqual(4 * block.length);
  });
});

describe('a stream that is reset', () => {
  it('ends immediately, and late frames for it are ignored', async () => {
    client.send(request(1, { ':path': '/held' }, 0));
    await expect.poll(() => streams.length).toBe(1);
    let sent = false;
    streams[0]!.respond(head);
    streams[0]!.write(new Uint8Array(1_000_000), () => {
      sent = true;
    });
    streams[0]!.reset(errorCodes.cancel);
    client.send(data(1, 'x'), request(1, { ':path': '/held' }), request(3));
    await awaitResponse(3);
    expect([client.resets, client.farewells, streams[0]!.state]).toEqual([{ 1: errorCodes.cancel }, [], 'closed']);
    expect(sent).toBe(true);
  });

  it.each([
    { name: 'by the peer', type: resetStream, value: errorCodes.cancel },
    { name: 'because the peer breaks a rule', type: windowUpdate, value: 2 ** 31 - 1 },
  ])('$name harms no other stream, but many resets drain the connection', async ({ type, value }) => {
    client.send(request(1, { ':path': '/held' }));
    for (let id = 3; id < 2 * connectionLimits.streamResetsCountMax + 3; id += 2) {
      client.send(request(id, { ':path': '/held' }), frame(type, 0, id, numbers(value)));
    }
    await expect.poll(() => client.farewells).toEqual([errorCodes.noError]);
    respond(streams[0]!, 'late');
    await awaitResponse(1);
    expect(client.body(1).toString()).toBe('late');
  });
});

it('does not count resets of uploads that got an early response', async () => {
  const batch = 100;
  while (streams.length < connectionLimits.streamResetsCountMax) {
    const ids = Array.from({ length: batch }, (_, index) => 2 * (streams.length + index) + 1);
    const expected = streams.length + batch;
    client.send(...ids.map((id) => request(id, { ':path': '/held' }, 0)));
    await expect.poll(() => streams.length).toBe(expected);
    for (const stream of streams.slice(-batch)) respond(stream, 'early');
    await Promise.all(ids.map(awaitResponse));
    client.send(...ids.map((id) => frame(resetStream, 0, id, numbers(errorCodes.noError))));
  }
  await settled();
  expect(client.farewells).toEqual([]);
});

describe('a stream with a complete response, whose request the peer never ends', () => {
  const unended = (count: number, firstId = 1) =>
    Array.from({ length: count }, (_, at) => request(firstId + 2 * at, { ':path': '/held' }, 0));

  it('gives its slot to a new stream, unlike one whose response is still being sent', async () => {
    const countMax = connectionLimits.streamsPerSessionCountMax;
    client.send(setting(settingNames.initialWindowSize, 2), ...unended(countMax));
    await expect.poll(() => streams.length).toBe(countMax);
    respond(streams[0]!, 'unread');
    streams[1]!.respond(head, true);
    respond(streams[2]!, 'ok');
    await awaitResponse(5);
    expect(client.resets).toEqual({});
    const next = 2 * countMax + 1;
    client.send(...unended(3, next));
    await settled();
    const { noError, refusedStream } = errorCodes;
    expect(client.resets).toEqual({ 3: noError, 5: noError, [next + 4]: refusedStream });
    expect(streams.filter(({ isClosed }) => !isClosed)).toHaveLength(countMax);
  });

  it('gives its slot to a stream of another session', async () => {
    const others = [RawHttp2.open(portOf()), RawHttp2.open(portOf())];
    for (const other of others) other.send(...unended(streamsCountMax / 2));
    await expect.poll(() => streams.length).toBe(streamsCountMax);
    streams[0]!.respond(head, true);
    client.send(...unended(streamsPerSessionCountMin + 2));
    await settled();
    expect([streams[0]!.isClosed, client.resets]).toEqual([true, { 7: errorCodes.refusedStream }]);
    for (const other of others) other.socket.destroy();
  });
});

describe('draining', () => {
  it('accepts streams in flight, refuses later ones, and ends after the last response', async () => {
    client.send(request(1, { ':path': '/held' }));
    await settled();
    sessions[0]!.drain();
    await expect.poll(() => client.of(frameTypes.goAway).length).toBe(1);
    expect(client.of(frameTypes.goAway)[0]!.payload.readUInt32BE(0)).toBe(2 ** 31 - 1);
    client.send(request(3));
    await awaitResponse(3);
    client.send(frame(ping, frameFlags.ack, 0, new Uint8Array(8)), request(5));
    await expect.poll(() => client.resets).toEqual({ 5: errorCodes.refusedStream });
    expect(client.of(frameTypes.goAway)[1]!.payload.readUInt32BE(0)).toBe(3);
    expect(client.hasEnded).toBe(false);
    respond(streams[0]!, 'last');
    await expect.poll(() => client.hasEnded).toBe(true);
    expect(client.body(1).toString()).toBe('last');
  });

  it('gives a slow peer time to receive the last response', async () => {
    client.send(request(1, { ':path': '/held' }));
    await settled();
    sessions[0]!.drain();
    client.send(frame(ping, frameFlags.ack, 0, new Uint8Array(8)));
    await expect.poll(() => client.of(frameTypes.goAway).length).toBe(2);
    client.socket.pause();
    const { socket } = streams[0]!;
    respond(streams[0]!, 'last');
    await expect.poll(() => socket.writableFinished).toBe(true);
    clock.advance(connectionLimits.abortGraceMillisecondsMax);
    expect(socket.destroyed).toBe(false);
    const before = socket.bytesRead;
    client.send(frame(windowUpdate, 0, 0, numbers(1000)));
    await expect.poll(() => socket.bytesRead).toBeGreaterThan(before);
    clock.advance(connectionLimits.lingerSilentMilliseconds);
    expect(socket.destroyed).toBe(false);
    clock.advance(connectionLimits.lingerSilentMilliseconds);
    expect(socket.destroyed).toBe(true);
  });

  it('does not wait long for an unresponsive peer', async () => {
    await settled();
    sessions[0]!.drain();
    clock.advance(goAwayMillisecondsMax);
    await expect.poll(() => client.hasEnded).toBe(true);
  });
});

describe('silence', () => {
  const wait = () => clock.advance(silentSessionMilliseconds);

  it('ends an idle connection', async () => {
    await settled();
    wait();
    wait();
    await expect.poll(() => client.farewells).toEqual([errorCodes.noError]);
  });

  it('ends a connection with open streams only if the peer ignores a PING', async () => {
    client.send(request(1, { ':path': '/held' }));
    await settled();
    wait();
    for (let round = 0; round < 3; round++) {
      const before = client.of(ping).length;
      wait();
      await expect.poll(() => client.of(ping).length).toBe(before + 1);
      client.send(frame(ping, frameFlags.ack, 0, new Uint8Array(8)));
      await settled();
      wait();
    }
    expect(client.hasEnded).toBe(false);
    wait();
    wait();
    await expect.poll(() => client.hasEnded).toBe(true);
    expect(streams[0]!.isClosed).toBe(true);
  });
});

describe('containment', () => {
  it('resets the stream whose listener throws, and no other', async () => {
    client.send(request(1, { ':path': '/throws' }, 0), request(3, {}, 0), data(1, 'x'), data(3, 'y', endStream));
    await awaitResponse(3);
    expect(client.resets).toEqual({ 1: errorCodes.internalError });
    expect(exceptions.splice(0)).toMatchObject([{ message: 'a defect' }]);
  });

  it('refuses streams beyond the limit of all sessions, but lets each session have a few', async () => {
    const held = (count: number) => Array.from({ length: count }, (_, at) => request(2 * at + 1, { ':path': '/held' }));
    const others = [RawHttp2.open(portOf()), RawHttp2.open(portOf())];
    for (const other of others) other.send(...held(streamsCountMax / 2));
    await expect.poll(() => streams.length).toBe(streamsCountMax);
    client.send(...held(streamsPerSessionCountMin + 1));
    await settled();
    expect(client.resets).toEqual({ 5: errorCodes.refusedStream });
    for (const other of others) other.socket.destroy();
    await expect.poll(() => streams.filter(({ isClosed }) => isClosed).length).toBe(streamsCountMax);
    client.send(request(7));
    await awaitResponse(7);
  });

  it('resets stalled streams although the connection is in use', async () => {
    client.send(setting(settingNames.initialWindowSize, 2));
    // The peer does not read the response; does not end its request; waits for a response; reads slowly.
    client.send(request(1), request(3, { ':path': '/held' }, 0), request(5, { ':path': '/held' }), request(7));
    await settled();
    streams[1]!.respond(head, true);
    for (let check = 0; check < 2; check++) {
      expect(client.resets).toEqual({});
      clock.advance(silentSessionMilliseconds);
      client.send(frame(windowUpdate, 0, 7, numbers(1)));
      await settled();
      await settled();
    }
    expect(client.resets).toEqual({ 1: errorCodes.cancel, 3: errorCodes.noError });
  });
});
