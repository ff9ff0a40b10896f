// A pipeline whose first request takes the GET fast path, and whose other requests go to Node's server.

import { readFileSync } from 'node:fs';
import { connect as connectTcp, type Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createTlsServer } from '../../../src/api/listener/tls-server.js';
import { useAuthority } from '../../support/network/certificates.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';

const authority = useAuthority();

/** Sends a GET, which stays on the fast path until `finishGet` is called. */
async function startPipeline(transport: string, readBody: (request: Readable) => Promise<string>) {
  const [arrived, served] = [Promise.withResolvers<Socket>(), Promise.withResolvers<boolean>()];
  const { cert, key } = authority.server;
  const bodies: Promise<string>[] = [];
  const listener = createProtocolListener({
    ...listenerDeps(),
    tls:
      transport === 'TLS'
        ? createTlsServer({ cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8'), clientCa: undefined })
        : undefined,
    gets: {
      admits: () => true,
      serve(_, socket) {
        arrived.resolve(socket);
        return served.promise;
      },
    },
    handler: (request, response) =>
      void bodies.push(
        readBody(request)
          .catch(String)
          .finally(() => response.end()),
      ),
  });
  onTestFinished(() => {
    listener.drain();
    listener.destroy();
    return listener.closed();
  });
  const address = { host: '127.0.0.1', port: (await listener.listen({ host: '127.0.0.1', port: 0 })).port };
  const client = transport === 'TLS' ? connectTls({ ...address, ca: authority.trusted }) : connectTcp(address);
  const closed = new Promise((resolve) => client.on('error', () => {}).on('close', resolve));
  client.setNoDelay().write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  return {
    client,
    socket: await arrived.promise,
    finishGet: () => served.resolve(true),
    async received() {
      client.resume();
      await closed;
      return Promise.all(bodies);
    },
  };
}

function putsOf(bodies: readonly string[]): string[] {
  return bodies.map((body, at) => {
    const connection = at === bodies.length - 1 ? 'close' : 'keep-alive';
    return `PUT / HTTP/1.1\r\nhost: a\r\nconnection: ${connection}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  });
}

describe.each(['TCP', 'TLS'])('over %s', (transport) => {
  it.each([0, 2, 3].flatMap((early) => [10, 40_000].map((bytes) => ({ early, bytes }))))(
    'bodies of $bytes bytes arrive in order behind an unread response, if $early requests precede it',
    async ({ early, bytes }) => {
      const { client, socket, finishGet, received } = await startPipeline(transport, text);
      const bodies = Array.from({ length: 6 }, (_, at) => String(at).repeat(bytes));
      for (const [at, put] of putsOf(bodies).entries()) {
        if (at === early) {
          // More than the kernel buffers.
          socket.write(Buffer.alloc(2 ** 24));
          finishGet();
        }
        client.write(put);
        // Lets the server read each request separately.
        await sleep(10);
      }
      expect((await received()).map((body) => bodies.indexOf(body))).toEqual([...bodies.keys()]);
    },
  );

  it('new bytes do not overtake those that the socket buffered during the GET', async () => {
    const readLater = (request: Readable) => sleep(20).then(() => text(request));
    const { client, socket, finishGet, received } = await startPipeline(transport, readLater);
    const bodyBufferBytes = socket.readableHighWaterMark;
    const numbers = Array.from({ length: 100_000 }, (_, at) => at).join();
    // The end of the first body resumes the socket, and the second body pauses it in the same tick.
    const bodies = [numbers.slice(0, bodyBufferBytes), numbers];
    const pipeline = putsOf(bodies).join('');
    // One read of a TLS socket can exceed its buffer like this, but only by chance.
    const bufferedBytes = 3 * bodyBufferBytes;
    for (const piece of pipeline.slice(0, bufferedBytes).match(/.{1,5000}/gs)!) socket.push(piece);
    finishGet();
    await sleep(1);
    client.write(pipeline.slice(bufferedBytes));
    expect((await received()).map((body) => bodies.indexOf(body))).toEqual([0, 1]);
  });

  it('an unread body that arrives with the end of another gets backpressure', async () => {
    const mayRead = Promise.withResolvers<void>();
    const readLater = (request: Readable) => mayRead.promise.then(() => text(request));
    const { client, socket, finishGet, received } = await startPipeline(transport, readLater);
    const sizes = [socket.readableHighWaterMark, 2 ** 24];
    const pipeline = putsOf(sizes.map((size) => 'a'.repeat(size))).join('');
    const bufferedBytes = 3 * socket.readableHighWaterMark;
    socket.push(pipeline.slice(0, bufferedBytes));
    finishGet();
    client.write(pipeline.slice(bufferedBytes));
    for (let read = -1; read !== socket.bytesRead; await sleep(50)) read = socket.bytesRead;
    expect(socket.bytesRead).toBeLessThan(2 ** 20);
    mayRead.resolve();
    expect((await received()).map((body) => body.length)).toEqual(sizes);
  });
});
