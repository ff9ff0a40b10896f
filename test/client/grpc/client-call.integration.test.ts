import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { envelopeOf } from '../../../src/base/envelope.js';
import { GrpcConnection } from '../../../src/client/grpc/grpc-connection.js';
import { Http2Session } from '../../../src/client/grpc/http2-session.js';
import { addressOf } from '../../../src/client/transport/address.js';

// A stream that is not destroyed keeps its buffers, and keeps the program alive.
it('frees the stream of an abandoned response that has arrived in full', async () => {
  const envelope = envelopeOf(new Uint8Array(10_000));
  const server = createServer().on('stream', (stream) => {
    stream.resume().respond({ ':status': 200, 'content-type': 'application/grpc+proto' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.end(Buffer.concat([envelope, envelope, envelope]));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const connection = new GrpcConnection(addressOf(`127.0.0.1:${(server.address() as AddressInfo).port}`), systemClock);
  const request = vi.spyOn(Http2Session.prototype, 'request');
  onTestFinished(() => {
    request.mockRestore();
    connection.close();
    server.close();
  });

  const method = '/zako.v1.transport.Transport/Download';
  const response = await connection.open({ method, envelopes: envelope, signal: undefined });
  const stream = request.mock.results[0]!.value;
  await expect.poll(() => stream.closed).toBe(true);
  response.giveUp();
  await expect.poll(() => stream.destroyed).toBe(true);
  expect(await response.next().catch(() => undefined)).toBeUndefined();
});
