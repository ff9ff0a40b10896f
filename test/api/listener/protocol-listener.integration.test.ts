import { once } from 'node:events';
import { connect as http2Connect } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, describe, expect, it } from 'vitest';
import { anonymousPrincipal } from '../../../src/api/auth/principal.js';
import { unwatched } from '../../../src/api/auth/revocation-watch.js';
import type { RequestListener } from '../../../src/api/common/request-listener.js';
import {
  createProtocolListener,
  type ProtocolListener,
  type ProtocolListenerDeps,
} from '../../../src/api/listener/protocol-listener.js';
import { LmofConnection } from '../../../src/api/lmof/lmof-connection.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';
import { ManualClock } from '../../support/time/manual-clock.js';

let port: ProtocolListener | undefined;
let number = 0;

afterEach(async () => {
  port?.drain();
  port?.destroy();
  await port?.closed();
});

/** Responds with the HTTP version. */
const respondWithVersion: RequestListener = (request, response) => {
  response.writeHead(200, { 'content-type': 'text/plain' });
  response.end(`version ${request.httpVersionMajor}`);
};

async function open(
  handler: RequestListener = respondWithVersion,
  more: Partial<ProtocolListenerDeps> = {},
): Promise<void> {
  port = createProtocolListener({ handler, ...listenerDeps(), ...more });
  ({ port: number } = await port.listen({ host: '127.0.0.1', port: 0 }));
}

const http1Request = Buffer.from('GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
/** Client preface, empty SETTINGS, GET http://localhost/ on stream 1. */
const http2Request = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
  Buffer.from([0, 0, 14, 1, 5, 0, 0, 0, 1, 0x82, 0x84, 0x86, 0x41, 9]),
  Buffer.from('localhost'),
]);

/** DELETE_REQUEST with the id 7 and an empty body. */
const lmofRequest = Buffer.concat([Buffer.from('LMOF\0\x01\0\x05'), Buffer.alloc(15), Buffer.from([7])]);

/** Responds to every request, and ends when it drains. */
const lmof = (socket: Socket) =>
  new LmofConnection(socket, {
    clock: systemClock,
    budget: new ByteBudget(1000),
    enterAnonymous: () => () => {},
    session: {
      caller: anonymousPrincipal,
      isAnonymous: () => false,
      admit: async () => unwatched,
      perform: async () => ({ action: 'DELETE', response: {} }),
    },
    onCall: () => {},
  });

/** Sends bytes in pieces that arrive one by one, and reads until the wanted text or the end. */
async function converse(bytes: Buffer, pieceBytes: number, wanted: string): Promise<string> {
  const socket = connect({ port: number, host: '127.0.0.1', noDelay: true });
  let heard = '';
  socket.on('data', (piece) => {
    heard += piece.toString('latin1');
  });
  socket.on('error', () => {});
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    await new Promise((resolve) => socket.write(bytes.subarray(at, at + pieceBytes), resolve));
    await new Promise(setImmediate);
  }
  await expect.poll(() => heard.includes(wanted) || socket.destroyed).toBe(true);
  socket.destroy();
  return heard;
}

describe('first bytes', () => {
  it.each([
    { protocol: 'HTTP/1.1', bytes: http1Request, pieceBytes: 1, want: 'version 1' },
    { protocol: 'HTTP/1.1', bytes: http1Request, pieceBytes: 3, want: 'version 1' },
    { protocol: 'HTTP/1.1', bytes: http1Request, pieceBytes: 4096, want: 'version 1' },
    {
      protocol: 'HTTP/1.1, a method that begins like the preface',
      bytes: Buffer.from('PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n'),
      pieceBytes: 1,
      want: 'version 1',
    },
    { protocol: 'HTTP/2', bytes: http2Request, pieceBytes: 1, want: 'version 2' },
    { protocol: 'HTTP/2', bytes: http2Request, pieceBytes: 3, want: 'version 2' },
    { protocol: 'HTTP/2', bytes: http2Request, pieceBytes: 25, want: 'version 2' },
    { protocol: 'HTTP/2', bytes: http2Request, pieceBytes: 4096, want: 'version 2' },
    { protocol: 'LMOF, where it is not spoken', bytes: lmofRequest, pieceBytes: 5, want: '400 Bad Request' },
    { protocol: 'neither', bytes: Buffer.from('\0\x01\x02 nonsense\r\n\r\n'), pieceBytes: 2, want: '400 Bad Request' },
  ])('$protocol in pieces of $pieceBytes bytes', async ({ bytes, pieceBytes, want }) => {
    await open();
    expect(await converse(bytes, pieceBytes, want)).toContain(want);
  });

  it.each([1, 3, 24])('LMOF in pieces of %i bytes', async (pieceBytes) => {
    await open(respondWithVersion, { lmof });
    expect(await converse(lmofRequest, pieceBytes, '"request_id":7')).toContain('DELETE_RESPONSE');
  });

  it('an unread body gets backpressure', async () => {
    let received = () => 0;
    await open((request) => {
      received = () => request.socket.bytesRead;
    });
    const bytes = 64 * 1024 * 1024;
    const socket = connect({ port: number, host: '127.0.0.1' });
    socket.on('error', () => {});
    socket.write(`POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${bytes}\r\n\r\n`);
    socket.write(Buffer.alloc(bytes));
    // After the initial buffering nothing moves between two checks.
    let left = -1;
    while (left !== socket.writableLength || received() === 0) {
      left = socket.writableLength;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    expect(left).toBeGreaterThan(0);
    expect(received()).toBeLessThan(1024 * 1024);
    socket.destroy();
  });

  it.each(['1.0', '1.1'])(
    'a response reaches an HTTP/%s client that is still sending, and then the connection closes',
    async (version) => {
      await open();
      const socket = connect({ port: number, host: '127.0.0.1', allowHalfOpen: true });
      const received = once(socket, 'readable');
      const piece = Buffer.alloc(100_000);
      const pieces = 50;
      socket.write(
        `PUT / HTTP/${version}\r\nhost: a\r\nconnection: close\r\ncontent-length: ${pieces * piece.length}\r\n\r\n`,
      );
      await received;
      for (let sent = 0; sent < pieces; sent++) {
        await new Promise<void>((resolve, reject) =>
          socket.write(piece, (error) => (error ? reject(error) : resolve())),
        );
      }
      expect(await text(socket)).toContain('version 1');
      await expect.poll(() => port?.connections()).toBe(0);
      socket.destroy();
    },
  );

  it('a connection that never sends its preface or settings times out', async () => {
    await open(respondWithVersion, { firstBytesMilliseconds: 100 });
    for (const said of ['', 'P', 'PRI', 'PRI ', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n']) {
      const socket = connect(number, '127.0.0.1');
      if (said !== '') socket.write(said);
      await closed(socket);
    }
    await expect.poll(() => port?.connections()).toBe(0);
  });

  it('a connection that sent its preface in time stays open', async () => {
    const clock = new ManualClock();
    await open(respondWithVersion, { clock, firstBytesMilliseconds: 1000 });
    const session = http2Connect(`http://127.0.0.1:${number}`);
    await once(session, 'remoteSettings');
    clock.advance(1200);
    const stream = session.request({ ':path': '/' });
    stream.resume();
    await once(stream, 'end');
    session.close();
  });

  it('a connection that ends or fails before its first byte is forgotten', async () => {
    await open();
    const ended = connect(number, '127.0.0.1', () => ended.end('PR'));
    await closed(ended);
    const broken = connect(number, '127.0.0.1', () => broken.resetAndDestroy());
    await closed(broken);
    await expect.poll(() => port?.connections()).toBe(0);
  });
});

describe('inner servers', () => {
  it('incomplete headers time out', async () => {
    await open(respondWithVersion, { headersMilliseconds: 200 });
    const socket = connect(number, '127.0.0.1', () => socket.write('GET / HTTP/1.1\r\nhost: x\r\n'));
    let heard = '';
    socket.on('data', (piece) => {
      heard += piece;
    });
    await closed(socket);
    expect(heard).toContain('408 Request Timeout');
  });

  it('HTTP/2 peers receive our windows and limits', async () => {
    await open();
    const session = http2Connect(`http://127.0.0.1:${number}`);
    const [settings] = await once(session, 'remoteSettings');
    expect(settings).toMatchObject({ initialWindowSize: 64 * 1024, maxFrameSize: 16_384, maxConcurrentStreams: 256 });
    const stream = session.request({ ':path': '/' });
    stream.resume();
    await once(stream, 'end');
    expect(session.state.remoteWindowSize).toBeGreaterThan(1 << 20);
    session.destroy();
  });
});

describe('drain', () => {
  it('closes idle connections, lets the others finish, and refuses new ones', async () => {
    const waiting: (() => void)[] = [];
    await open((request, response) => {
      if (request.url === '/slow') waiting.push(() => respondWithVersion(request, response));
      else respondWithVersion(request, response);
    });
    const idle1 = connect(number, '127.0.0.1', () => idle1.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n'));
    await once(idle1, 'data');
    const idle2 = http2Connect(`http://127.0.0.1:${number}`);
    await once(idle2, 'connect');
    const busy1 = connect(number, '127.0.0.1', () => busy1.write('GET /slow HTTP/1.1\r\nhost: x\r\n\r\n'));
    const busy2 = http2Connect(`http://127.0.0.1:${number}`);
    const slow = busy2.request({ ':path': '/slow' });
    await expect.poll(() => waiting.length).toBe(2);

    const goaway = once(busy2, 'goaway');
    port?.drain();
    await Promise.all([closed(idle1), closed(idle2), goaway]);
    const late = connect(number, '127.0.0.1');
    expect(await once(late, 'error')).toMatchObject([{ code: 'ECONNREFUSED' }]);

    let heard = '';
    busy1.on('data', (piece) => {
      heard += piece;
    });
    slow.on('data', (piece) => {
      heard += piece;
    });
    for (const response of waiting) response();
    await Promise.all([closed(busy2), expect.poll(() => heard).toMatch(/version 1.*version 2|version 2.*version 1/s)]);
    port?.drain();
    await closed(busy1);
    await port?.closed();
  });
});

function closed(connection: Socket | { on(event: 'close', listener: () => void): unknown }): Promise<void> {
  if ('resume' in connection) connection.resume();
  return new Promise((resolve) => {
    connection.on('close', () => resolve());
  });
}

describe.each(['own', 'node'] as const)('an exception in a handler, with %s HTTP/2', (http2) => {
  const defect = () => {
    throw new Error('a defect');
  };

  it('ends that request with 500 and is logged, in both versions of HTTP', async () => {
    const logged: object[] = [];
    const logger = { error: (fields: object) => void logged.push(fields), warn: () => {} };
    await open((request, response) => (request.url === '/throws' ? defect() : respondWithVersion(request, response)), {
      http2,
      logger,
    });
    const url = `http://127.0.0.1:${number}`;
    expect([(await fetch(`${url}/throws`)).status, (await fetch(url)).status]).toEqual([500, 200]);
    const session = http2Connect(url);
    const statusOf = async (path: string) =>
      (await once(session.request({ ':path': path }).resume(), 'response'))[0][':status'];
    expect([await statusOf('/throws'), await statusOf('/')]).toEqual([500, 200]);
    session.destroy();
    expect(logged).toMatchObject([{ err: { message: 'a defect' } }, { err: { message: 'a defect' } }]);
  });

  it('on a fast path ends only that stream or connection', async () => {
    const logged: object[] = [];
    const logger = { error: (fields: object) => void logged.push(fields), warn: () => {} };
    await open(respondWithVersion, { http2, logger, streams: defect, gets: { admits: defect, serve: defect } });
    const session = http2Connect(`http://127.0.0.1:${number}`);
    await expect(once(session.request({ ':path': '/' }), 'response')).rejects.toMatchObject({
      code: 'ERR_HTTP2_STREAM_ERROR',
    });
    session.destroy();
    const get = Buffer.from(`GET /blobs/${'0'.repeat(64)} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
    expect(await converse(get, get.length, 'HTTP/1.1')).toBe('');
    expect(await converse(http1Request, 100, 'version 1')).toContain('version 1');
    expect(logged).toHaveLength(2);
  });
});
