// A pipeline whose first request takes the GET fast path, and whose other requests go to Node's server.

import { readFileSync } from 'node:fs';
import { connect as connectTcp, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createTlsServer } from '../../../src/api/listener/tls-server.js';
import { deferred } from '../../../src/base/async/deferred.js';
import { useAuthority } from '../../support/certificates.js';
import { listenerDeps } from '../../support/stream-memory.js';

const authority = useAuthority();
const requestsCount = 6;

describe.each(['TCP', 'TLS'])('over %s', (transport) => {
  it.each([0, 2, 3].flatMap((early) => [10, 40_000].map((bytes) => ({ early, bytes }))))(
    'bodies of $bytes bytes arrive in order behind an unread response, if $early requests precede it',
    async ({ early, bytes }) => {
      const [arrived, served] = [deferred<Socket>(), deferred<boolean>()];
      const { cert, key } = authority.server;
      const received: Promise<string>[] = [];
      const listener = createProtocolListener({
        ...listenerDeps(),
        tls:
          transport === 'TLS'
            ? createTlsServer({ cert: readFileSync(cert), key: readFileSync(key), clientCa: undefined })
            : undefined,
        gets: {
          admits: () => true,
          serve(_, socket) {
            arrived.resolve(socket);
            return served.promise;
          },
        },
        handler: (request, response) =>
          void received.push(
            text(request)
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
      const socket = await arrived.promise;

      const bodies = Array.from({ length: requestsCount }, (_, at) => String(at).repeat(bytes));
      for (const [at, body] of bodies.entries()) {
        if (at === early) {
          // More than the kernel buffers.
          socket.write(Buffer.alloc(2 ** 24));
          served.resolve(true);
        }
        const connection = at === requestsCount - 1 ? 'close' : 'keep-alive';
        client.write(
          `PUT / HTTP/1.1\r\nhost: a\r\nconnection: ${connection}\r\ncontent-length: ${bytes}\r\n\r\n${body}`,
        );
        // Lets the server read each request separately.
        await sleep(10);
      }
      client.resume();
      await closed;
      expect((await Promise.all(received)).map((body) => bodies.indexOf(body))).toEqual([...bodies.keys()]);
    },
  );
});
