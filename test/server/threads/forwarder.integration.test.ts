// A worker's forwarder, with an ordinary HTTP/1.1 server in place of the main thread.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { Agent, createServer, type IncomingMessage, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { Forwarder } from '../../../src/server/threads/forwarder.js';
import { openForwardingSockets } from '../../../src/server/threads/forwarding-sockets.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';

interface Worker {
  /** Sends a request to the worker, and resolves when the response headers arrive. */
  ask(): Promise<IncomingMessage>;
}

async function throughWorker(owner: Server, work: (worker: Worker) => Promise<void>): Promise<void> {
  const data = await mkdtemp(join(tmpdir(), 'cairn-forwarder-'));
  const tunnels = await openForwardingSockets(data, [(socket) => owner.emit('connection', socket)]);
  const forwarder = new Forwarder({ ...listenerDeps(), path: tunnels.paths[0]!, idleMilliseconds: 100 });
  const worker = createServer((request, response) => forwarder.request(request, response)).listen(0, '127.0.0.1');
  await once(worker, 'listening');
  const { port } = worker.address() as AddressInfo;
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  try {
    await work({
      async ask() {
        const [reply] = await once(request({ agent, port, host: '127.0.0.1' }).end(), 'response');
        return reply;
      },
    });
  } finally {
    agent.destroy();
    worker.close();
    await tunnels.close();
    await rm(data, { recursive: true });
  }
}

it('serves a client whose connection to the main thread has been idle', async () => {
  const owner = createServer({ keepAliveTimeout: 2000 }, (_request, response) => response.end('from the owner'));
  await throughWorker(owner, async ({ ask }) => {
    const connected = once(owner, 'connection');
    expect(await text(await ask())).toBe('from the owner');
    const [tunnel] = await connected;
    if (!tunnel.closed) await once(tunnel, 'close');
    expect(await text(await ask())).toBe('from the owner');
  });
});

it('forwards the response headers before the first byte of the body', async () => {
  let end = (_bytes: string) => {};
  const owner = createServer((_request, response) => {
    end = (bytes) => response.end(bytes);
    response.flushHeaders();
  });
  await throughWorker(owner, async ({ ask }) => {
    const reply = await ask();
    end('late');
    expect(await text(reply)).toBe('late');
  });
});

it("closes the client's connection if the main thread closes its own, and keeps repeated headers", async () => {
  const headers = { connection: 'close', 'set-cookie': ['a=1', 'b=2'] };
  const owner = createServer((_request, response) => response.writeHead(200, headers).end());
  await throughWorker(owner, async ({ ask }) => expect((await ask()).headers).toMatchObject(headers));
});
