// Clients that would exceed Node's limits for a session, at which Node destroys it with all its streams.

import { type ClientHttp2Session, connect, constants } from 'node:http2';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createProtocolListener, type ProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { errorCodes, frameFlags, frameTypes } from '../../../src/lib/http2/protocol.js';
import { RawHttp2, request } from '../../support/protocols/raw-http2.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';

let port: ProtocolListener;
let session: ClientHttp2Session;
let portNumber: number;

beforeEach(async () => {
  port = createProtocolListener({
    ...listenerDeps(),
    http2: 'node',
    handler: (request, response) => {
      response.writeHead(200);
      if (request.url === '/end') response.end('done');
      else if (request.url === '/empty') response.end();
      else response.write('beginning');
    },
  });
  portNumber = (await port.listen({ host: '127.0.0.1', port: 0 })).port;
  session = connect(`http://127.0.0.1:${portNumber}`);
});

afterEach(async () => {
  session.destroy();
  port.drain();
  await port.closed();
});

/** Resolves when the response has begun. */
function begin(): Promise<ReturnType<ClientHttp2Session['request']>> {
  return new Promise((resolve, reject) => {
    const stream = session.request({ ':path': '/' });
    stream.on('error', reject).on('response', () => resolve(stream));
  });
}

it('a client that resets many streams gets a GOAWAY, and loses no other stream', async () => {
  const ended = new Promise<number>((resolve) => session.once('goaway', resolve));
  const failed = new Promise<never>((_, reject) => session.once('error', reject));
  const upload = await begin();
  let resets = 0;
  const resetSome = async () => {
    while (!session.closed && resets < 3000) {
      resets++;
      const stream = await begin().catch(() => undefined);
      stream?.close(constants.NGHTTP2_CANCEL);
    }
  };
  await Promise.race([Promise.all(Array.from({ length: 20 }, resetSome)), failed]);
  expect(await ended).toBe(constants.NGHTTP2_NO_ERROR);
  expect(resets).toBeGreaterThanOrEqual(connectionLimits.streamResetsCountMax);
  expect(upload.closed).toBe(false);
  const rest = new Promise((resolve) => upload.once('data', resolve));
  expect(String(await rest)).toBe('beginning');
});

it.each(['/end', '/empty'])('frees the slot of a gRPC call after its whole response: %s', async (path) => {
  const client = RawHttp2.open(portNumber);
  client.send(request(1, { ':path': path }, 0), request(3, { ':path': path, 'content-type': 'application/grpc' }, 0));
  try {
    await expect.poll(() => client.resets).toEqual({ 3: errorCodes.noError });
    const [last, reset] = client.frames.filter(({ streamId }) => streamId === 3).slice(-2);
    expect([last!.flags & frameFlags.endStream, reset!.type]).toEqual([frameFlags.endStream, frameTypes.resetStream]);
  } finally {
    client.socket.destroy();
  }
});
