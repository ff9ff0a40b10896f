// Calls across HTTP/2 sessions that open and close, against a minimal server.

import { createServer, type Http2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo, Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { envelopeOf } from '../../../src/base/network/envelope.js';
import { GrpcConnection } from '../../../src/client/grpc/grpc-connection.js';
import { clientCanceledStreamsCountMax, clientFrameBytesMax } from '../../../src/client/grpc/http2-session.js';
import { clientBaseStreamWindowBytes as wide } from '../../../src/client/grpc/receive-windows.js';
import { RequestEnvelopes } from '../../../src/client/grpc/request-envelopes.js';
import { addressOf } from '../../../src/client/transport/address.js';

const { clientFirstStreamWindowBytes: small } = clientLimits;
const envelope = envelopeOf(new Uint8Array(3));
let server: Http2Server;
let sessions: ServerHttp2Session[];
/** Window sizes that the client has announced. */
let windows: (number | undefined)[];
let connection: GrpcConnection;
/** The server's stream handler. */
let onStream: (stream: ServerHttp2Stream, path: string) => void;

/** Responds with one message whose size is given by the path. */
function respond(stream: ServerHttp2Stream, path: string): void {
  stream.resume();
  stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(envelopeOf(new Uint8Array(Number(path.slice(1)))));
}

beforeEach(async () => {
  sessions = [];
  windows = [];
  onStream = respond;
  server = createServer({ settings: { maxConcurrentStreams: 20 } });
  server.on('session', (opened) => {
    sessions.push(opened);
    opened.on('remoteSettings', ({ initialWindowSize }) => void windows.push(initialWindowSize));
    opened.on('error', () => {});
  });
  server.on('stream', (opened, { ':path': path }) => {
    const stream = opened as ServerHttp2Stream;
    stream.on('error', () => {});
    onStream(stream, path!);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  connection = new GrpcConnection(addressOf(`127.0.0.1:${(server.address() as AddressInfo).port}`), systemClock);
});

afterEach(async () => {
  connection.close();
  await new Promise((resolve) => server.close(resolve));
});

it('reads a Trailers-Only error, and stays with gRPC', async () => {
  const types: unknown[] = [];
  server.on('stream', (_, headers) => types.push(headers['content-type']));
  const head = { ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '8', 'cairn-error': 'no_space' };
  onStream = (stream) => stream.resume().respond(head, { endStream: true });
  for (const path of ['/1', '/2'])
    await expect(connection.call(path, envelope)).rejects.toMatchObject({ code: 'no_space' });
  expect(types).toEqual(['application/grpc+proto', 'application/grpc+proto']);
});

describe('a session', () => {
  it('starts with a large window and frame size, also after a reconnect', async () => {
    for (const round of [1, 2]) {
      // The first call may still pick the lost session.
      await vi.waitFor(() => connection.call('/1000', envelope), { timeout: 60_000 });
      expect(sessions).toHaveLength(round);
      const session = sessions.at(-1)!;
      expect(session.remoteSettings).toMatchObject({ initialWindowSize: small, maxFrameSize: clientFrameBytesMax });
      await expect
        .poll(() => session.state.remoteWindowSize)
        .toBeGreaterThan(clientLimits.clientSessionWindowBytes / 2);
      session.destroy();
    }
  });

  it('widens its stream windows after sustained reading', async () => {
    expect(await connection.call('/1000', envelope)).toHaveLength(1000);
    expect(windows).toEqual([small]);
    expect(await connection.call('/3000000', envelope)).toHaveLength(3_000_000);
    await expect.poll(() => windows.slice(0, 2)).toEqual([small, wide]);
  });

  it('is replaced before canceled streams trigger the flood protection of the server', async () => {
    onStream = (stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' });
      stream.write(envelope);
    };
    const long = await connection.open({ method: '/zako.v1.transport.Transport/Download', envelopes: envelope });
    for (let i = 0; i <= clientCanceledStreamsCountMax; i++) {
      (await connection.open({ method: '/zako.v1.transport.Transport/Download', envelopes: envelope })).giveUp();
    }
    expect(sessions).toHaveLength(2);
    // Calls in flight on the first session continue.
    expect(await long.next()).toHaveLength(3);
    expect(sessions[0]!.destroyed).toBe(false);
  });
});

describe('a server that sends GOAWAY', () => {
  /** Serves this many streams per session, and refuses the rest. */
  function retireAfter(count: number): void {
    const seen = new Map<object, number>();
    onStream = (stream, path) => {
      const { session } = stream;
      const number = (seen.get(session!) ?? 0) + 1;
      seen.set(session!, number);
      if (number === count) session!.close();
      setTimeout(() => respond(stream, path), 5);
    };
  }

  it('loses no call, because refused ones are retried', async () => {
    retireAfter(7);
    const calls = Array.from({ length: 60 }, (_, i) => connection.call(`/${i}`, envelope));
    expect((await Promise.all(calls)).map(({ length }) => length)).toEqual(calls.map((_, i) => i));
    expect(sessions.length).toBeGreaterThanOrEqual(60 / 20);
  });

  it('receives the whole streamed request again', async () => {
    retireAfter(1);
    const received: Buffer[] = [];
    const respond = onStream;
    onStream = (stream, path) => {
      if (path === '/8') stream.on('data', (piece: Buffer) => received.push(piece));
      respond(stream, path);
    };
    async function* envelopes() {
      for (const byte of [1, 2, 3]) yield envelopeOf(Uint8Array.of(byte));
    }
    await Promise.all([
      connection.call('/1', envelope),
      connection.open({ method: '/8', envelopes: new RequestEnvelopes(envelopes, false) }).then((each) => each.only()),
    ]);
    expect([...Buffer.concat(received)].filter((byte) => byte !== 0)).toEqual([1, 1, 1, 2, 1, 3]);
  });
});

it('does not accept a response whose last data was lost with the connection', async () => {
  const socket = new Promise<Socket>((resolve) => server.once('connection', resolve));
  const sent = new Promise<void>((resolve) => {
    onStream = (stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      stream.on('close', resolve);
      for (let i = 0; i < 4; i++) stream.write(envelopeOf(new Uint8Array(small / 5)));
      stream.end();
    };
  });
  const response = await connection.open({ method: '/zako.v1.transport.Transport/Download', envelopes: envelope });
  await sent;
  // Once the client acknowledges this, it has the trailers but has not read all the data before them.
  await new Promise((resolve) => sessions[0]!.ping(resolve));
  (await socket).resetAndDestroy();
  onStream = respond;
  await vi.waitFor(() => connection.call('/1', envelope), { timeout: 60_000 });
  const readAll = async () => {
    while ((await response.next()) !== undefined);
  };
  await expect(readAll()).rejects.toMatchObject({ code: 'unavailable' });
});

it('lets many calls share one signal without a warning', async () => {
  const warnings: Error[] = [];
  const onWarning = (warning: Error) => warnings.push(warning);
  process.on('warning', onWarning);
  const { signal } = new AbortController();
  await Promise.all(Array.from({ length: 30 }, () => connection.call('/1', envelope, signal)));
  await new Promise((resolve) => setImmediate(resolve));
  process.off('warning', onWarning);
  expect(warnings).toEqual([]);
});

it('cancels a call by its signal even if the server does not respond', async () => {
  onStream = () => {};
  const stop = new AbortController();
  const call = connection.call('/1', envelope, stop.signal);
  await expect.poll(() => sessions.length).toBe(1);
  stop.abort();
  await expect(call).rejects.toMatchObject({ code: 'canceled' });
});
