import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { Duplex } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { envelopeOf } from '../../../src/base/network/envelope.js';
import { ClientCall } from '../../../src/client/grpc/client-call.js';
import { noCompression } from '../../../src/client/grpc/compressed-envelope.js';
import { GrpcConnection } from '../../../src/client/grpc/grpc-connection.js';
import { Http2Session } from '../../../src/client/grpc/http2-session.js';
import { RequestEnvelopes } from '../../../src/client/grpc/request-envelopes.js';
import type { Session } from '../../../src/client/grpc/session.js';
import { addressOf } from '../../../src/client/transport/address.js';
import { Link } from '../../../src/client/transport/link.js';
import { linkSampleMilliseconds, slowLinkSamplesCount } from '../../../src/client/transport/link-meter.js';

// A stream that is not destroyed keeps its buffers, and keeps the program alive.
it('frees the stream of an abandoned response that has arrived in full', async () => {
  const envelope = envelopeOf(new Uint8Array(10_000));
  const server = createServer().on('stream', (opened) => {
    const stream = opened as ServerHttp2Stream;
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

/** A call on a stream whose writes take a turn of the event loop each. */
function callOn(link: Link, events: string[], compression = noCompression) {
  const stream = new Duplex({
    read() {},
    write(bytes: Buffer, _encoding, done) {
      setImmediate(() => {
        events.push(`sent ${bytes[0]}`);
        done();
      });
    },
  });
  const session = { request: () => stream, recordRead: vi.fn(), ownsReads: () => false };
  const about = { isStreaming: true, mayStartEmpty: false, isIdempotent: true };
  const deps = { headers: {}, signal: undefined, idleMilliseconds: undefined, link, compression, ...about };
  return { call: new ClientCall(session as unknown as Session, deps), stream, session };
}

it('compresses the next message while one is sent, once the server has accepted the request', async () => {
  const events: string[] = [];
  const encode = async (envelope: Uint8Array) => {
    events.push(`compressed ${envelope[0]}`);
    return envelope.slice(0, clientLimits.uploadChunkBytes);
  };
  const { call, stream } = callOn(new Link('always'), events, { ...noCompression, encode });
  async function* envelopes() {
    for (let index = 0; index < 4; index++) yield new Uint8Array(2 * clientLimits.uploadChunkBytes).fill(index);
  }
  call.send(new RequestEnvelopes(envelopes, true));
  await once(stream, 'finish');
  expect(events.join(', ')).toBe(
    'compressed 0, sent 0, compressed 1, compressed 2, sent 1, compressed 3, sent 2, sent 3',
  );
});

it('keeps its window from growing while the link seems slow, until that is decided', () => {
  const link = new Link('auto');
  const { stream, session } = callOn(link, []);
  const counted = Array.from({ length: slowLinkSamplesCount + 1 }, () => {
    session.recordRead.mockClear();
    stream.emit('data', envelopeOf(new Uint8Array(1)));
    link.down.transferred(1000, linkSampleMilliseconds);
    return session.recordRead.mock.calls.length;
  });
  expect(counted).toEqual([1, ...Array(slowLinkSamplesCount - 1).fill(0), 1]);
});
