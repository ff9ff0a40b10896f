// Clients that stall or keep sending after the response, under a clock that runs a thousand times faster.

import { connect as http2Connect } from 'node:http2';
import { connect } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { CallWatch } from '../../../src/api/auth/revocation-watch.js';
import type { Call } from '../../../src/api/common/call-log.js';
import { httpHandler } from '../../../src/api/http/http-handler.js';
import { atomicBodyMillisecondsMax, streamRoutes } from '../../../src/api/http/stream-routes.js';
import { createProtocolListener, type ProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createMetrics } from '../../../src/api/metrics/metrics.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { streamLimits } from '../../../src/base/limits/stream.js';
import { systemRandom } from '../../../src/base/random.js';
import type { LiveStreams } from '../../../src/names/stream/live-streams.js';
import { openAuthorizer } from '../../support/access/open-authorizer.js';
import { ask } from '../../support/protocols/http-client.js';
import { openRetained } from '../../support/servers/retained.js';
import { WatchedStore } from '../../support/servers/served.js';
import { listenerDeps, streamMemory } from '../../support/servers/stream-memory.js';
import { memoryOutboards } from '../../support/stores/memory-outboards.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const fastClock: Clock = {
  ...systemClock,
  after: (milliseconds, callback) => systemClock.after(milliseconds / 1000, callback),
};

/** The server's clock. */
let clock: Clock;
let store: WatchedStore;
let streams: LiveStreams;
let port: ProtocolListener;
let number: number;
let calls: Call[];

beforeEach(async () => {
  clock = fastClock;
  store = new WatchedStore();
  streams = await (await openRetained({ plain: store })).streamsOf('n0');
  const ours: Call[] = [];
  calls = ours;
  const handler = httpHandler({
    store,
    outboards: memoryOutboards(store),
    authorizer: openAuthorizer,
    ...streamMemory({ clock: { ...systemClock, after: (...alarm) => clock.after(...alarm) } }),
    random: systemRandom,
    logger: { error: () => {}, warn: () => {} },
    metrics: createMetrics({ connections: () => 0 }),
    serving: { status: 'serving' },
    nextCallId: () => 'id',
    onCall: (call) => ours.push(call),
    apiRoutes: streamRoutes({ streams, store, random: systemRandom }),
  });
  port = createProtocolListener({ handler: handler.handler, ...listenerDeps() });
  ({ port: number } = await port.listen({ host: '127.0.0.1', port: 0 }));
});
afterEach(async () => {
  port.drain();
  port.destroy();
  await port.closed();
  await streams.close();
});

interface Visit {
  /** The bytes received so far. */
  heard(): string;
  /** Resolves when the server has ended the connection or stream. */
  readonly closed: Promise<void>;
  leave(): void;
}

/** Sends a request with the start of a body, and optionally reads the response. */
function visit(version: 'h1' | 'h2', method: string, path: string, body: Uint8Array, reads: boolean): Visit {
  let heard = '';
  const hear = (piece: Buffer) => {
    heard += piece;
  };
  if (version === 'h1') {
    const socket = connect(number, '127.0.0.1');
    const length = method === 'GET' ? '' : `content-length: ${body.length + 1}\r\n`;
    socket.write(`${method} ${path} HTTP/1.1\r\nhost: localhost\r\n${length}\r\n`);
    socket.write(body);
    socket.on('error', () => {});
    if (reads) socket.on('data', hear);
    return { heard: () => heard, closed: closeOf(socket), leave: () => socket.destroy() };
  }
  const session = http2Connect(`http://127.0.0.1:${number}`);
  const stream = session.request({ ':method': method, ':path': path }, { endStream: method === 'GET' });
  if (method !== 'GET') stream.write(body);
  stream.on('error', () => {});
  stream.on('response', (headers) => {
    heard += ` ${headers[':status']} `;
  });
  if (reads) stream.on('data', hear);
  return { heard: () => heard, closed: closeOf(stream), leave: () => session.destroy() };
}

function closeOf(connection: { on(event: 'close', listener: () => void): unknown }): Promise<void> {
  return new Promise((resolve) => {
    connection.on('close', resolve);
  });
}

describe.each(['h1', 'h2'] as const)('over %s', (version) => {
  it('a stalled upload times out, and stores nothing', async () => {
    const { closed, heard, leave } = visit(version, 'POST', '/blobs', Buffer.from('some bytes'), true);
    await closed;
    leave();
    expect(heard()).toContain(' 504 ');
    await expect.poll(() => calls).toMatchObject([{ method: 'POST /blobs', bytesIn: 10, code: 'timeout' }]);
    expect(await store.usage()).toEqual({ blobs: 0, bytes: 0 });
  });

  it('a stalled download times out, and releases its blob', async () => {
    const { digest } = await store.write(new Uint8Array(32 << 20));
    const { leave } = visit(version, 'GET', `/blobs/${hashHex(digest.hash)}`, new Uint8Array(0), false);
    await expect.poll(() => calls).toMatchObject([{ code: 'timeout' }]);
    expect(store.openHandles).toBe(0);
    leave();
  });

  it('a refused upload receives the error before the connection closes', async () => {
    const { closed, heard, leave } = visit(version, 'PUT', '/blobs/xyz', new Uint8Array(1 << 16), true);
    await closed;
    leave();
    expect(heard()).toContain(' 400 ');
    expect(heard()).toContain('invalid_argument');
    expect(calls).toMatchObject([{ code: 'invalid_argument' }]);
  });

  it('records how a call ended', async () => {
    // No client stalls here, but on a busy machine one may seem to.
    clock = systemClock;
    const { digest } = await store.write(new Uint8Array(32 << 20));
    const path = `/blobs/${hashHex(digest.hash)}`;
    await ask(version, `http://127.0.0.1:${number}${path}`);
    await expect.poll(() => calls).toMatchObject([{ code: 'ok', bytesOut: 32 << 20 }]);
    const { leave } = visit(version, 'GET', path, new Uint8Array(0), false);
    await expect.poll(() => store.openHandles).toBe(1);
    leave();
    await expect.poll(() => calls).toMatchObject([{ code: 'ok' }, { code: 'canceled' }]);
  });
});

it('a stalled upload times out after one timeout, not two', async () => {
  const manual = new ManualClock();
  clock = manual;
  const { closed, heard, leave } = visit('h1', 'POST', '/blobs', Buffer.from('some bytes'), true);
  await expect.poll(() => manual.waiting).toBeGreaterThan(0);
  // Allow a tenth for detecting the stall, and a tenth for a late piece.
  for (let tenth = 0; tenth < 12; tenth++) manual.advance(connectionLimits.stalledBodyMillisecondsMax / 10);
  await expect.poll(heard).toContain(' 504 ');
  leave();
  await closed;
});

describe('a POST to a stream that pauses', () => {
  const size = async () => (await streams.status(await streams.find('a'))).size;

  /** Sends the first byte, and resolves when readers have it. */
  async function paused(length = 2) {
    const manual = new ManualClock();
    clock = manual;
    const socket = connect(number, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    let heard = '';
    socket.on('data', (piece) => {
      heard += piece;
    });
    socket.write(`POST /streams/a HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${length}\r\n\r\n1`);
    const sizeAfterPause = () => {
      manual.advance(atomicBodyMillisecondsMax);
      return size().catch(() => 0);
    };
    await expect.poll(sizeAfterPause).toBe(1);
    return { manual, socket, heard: () => heard };
  }

  it.each([2, streamLimits.pieceBytesMax + 1])('has a longer idle timeout, with %i bytes', async (length) => {
    const { manual, socket, heard } = await paused(length);
    manual.advance(2 * connectionLimits.stalledBodyMillisecondsMax);
    socket.write('2'.repeat(length - 1));
    await expect.poll(heard).toContain(`"size":${length}`);
  });

  it('creates no stream if its caller has lost the right meanwhile', async () => {
    const manual = new ManualClock();
    clock = manual;
    const confirm = vi.fn<CallWatch['confirm']>();
    using _watch = vi.spyOn(openAuthorizer, 'watch').mockReturnValue({ confirm, stop() {} });
    const { heard, leave } = visit('h1', 'POST', '/streams/a', new Uint8Array(0), true);
    onTestFinished(leave);
    await expect.poll(() => confirm).toHaveBeenCalled();
    confirm.mockRejectedValue(new CairnError('permission_denied', 'the grant is gone'));
    manual.advance(atomicBodyMillisecondsMax);
    await expect.poll(heard).toContain(' 403 ');
    expect(await streams.count()).toBe(0);
  });

  it('continues after other appends', async () => {
    const { socket, heard } = await paused();
    await streams.append('a', [{ isMetadata: false, timestamp: 0, bytes: Buffer.from('x') }]);
    socket.write('2');
    await expect.poll(heard).toContain('"size":3');
  });

  it.each(['stop', 'remove'] as const)('gets a conflict after a %s', async (end) => {
    const { socket, heard } = await paused();
    await streams[end]('a');
    socket.write('2');
    await expect.poll(heard).toContain('HTTP/1.1 409');
  });

  it('does not displace a publisher that has taken over', async () => {
    const { socket, heard } = await paused();
    await streams.publish('a');
    socket.write('2');
    await expect.poll(heard).toContain('HTTP/1.1 409');
    expect(await size()).toBe(1);
  });
});

it("a small download times out if the client's flow-control window is closed", async () => {
  const { digest } = await store.write(new Uint8Array(1000));
  const session = http2Connect(`http://127.0.0.1:${number}`, { settings: { initialWindowSize: 0 } });
  session.on('error', () => {});
  const stream = session.request({ ':path': `/blobs/${hashHex(digest.hash)}` });
  stream.on('error', () => {});
  await expect.poll(() => calls).toMatchObject([{ code: 'timeout' }]);
  expect(store.openHandles).toBe(0);
  session.destroy();
});
