import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type Agent, createServer, Agent as HttpAgent, get as httpGet, type IncomingMessage } from 'node:http';
import { createServer as createTlsServer, Agent as HttpsAgent, get as httpsGet } from 'node:https';
import type { AddressInfo, Server, Socket } from 'node:net';
import { Readable } from 'node:stream';
import { afterEach, describe, expect, it } from 'vitest';
import {
  allowDirectReads,
  bodyOf,
  fileLongBodyBytesMin,
  fileLongReadBytes,
  fileReadBytes,
  withOwnBuffers,
} from '../../../src/client/files/long-body.js';
import { freedAfterUse } from '../../../src/client/local/freed-after-use.js';
import { useAuthority } from '../../support/network/certificates.js';
import { seededRandom } from '../../support/simulation/random.js';

const authority = useAuthority();
const content = seededRandom(1).bytes(fileLongBodyBytesMin + 12_345);
const open: (() => unknown)[] = [];
afterEach(() => {
  for (const close of open.splice(0)) close();
});

function certificate(): { readonly cert: Buffer; readonly key: Buffer } {
  const { cert, key } = authority.server;
  return { cert: readFileSync(cert), key: readFileSync(key) };
}

type Respond = (socket: Socket, head: string) => void | Promise<void>;
function whole(socket: Socket, head: string): void {
  socket.write(Buffer.concat([Buffer.from(head), content]));
}

/** Sends a request to a scripted server, through an agent with its own read buffers. */
async function ask(
  respond: Respond,
  { method = 'GET', isTls = false }: { readonly method?: string; readonly isTls?: boolean } = {},
): Promise<{ readonly response: IncomingMessage; readonly body: Readable }> {
  const listener = ({ socket }: IncomingMessage) =>
    void respond(socket, `HTTP/1.1 200 OK\r\ncontent-length: ${content.length}\r\n\r\n`);
  const server: Server = isTls ? createTlsServer(certificate(), listener) : createServer(listener);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const agent: Agent = withOwnBuffers(isTls ? new HttpsAgent({ ca: readFileSync(authority.ca) }) : new HttpAgent());
  open.push(
    () => server.close(),
    () => agent.destroy(),
  );
  const options = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, agent, method };
  const [response] = await once(
    (isTls ? httpsGet : httpGet)(options)
      .once('socket', allowDirectReads)
      .on('error', () => {}),
    'response',
  );
  return { response, body: bodyOf(response) };
}

describe('a long body', () => {
  it.each([false, true])('bypasses the parser and never overwrites its pieces, with TLS: %s', async (isTls) => {
    const { response, body } = await ask(whole, { isTls });
    expect(body).not.toBe(response);
    const pieces: Buffer[] = [];
    for await (const piece of body) pieces.push(piece);
    expect(Buffer.compare(Buffer.concat(pieces), content)).toBe(0);
    expect(response.socket.destroyed).toBe(true);
  });

  it.each([false, true])(
    'hands out its read buffers to their ends, so they can be freed, with TLS: %s',
    async (isTls) => {
      const { body } = await ask(whole, { isTls });
      const memory = new Set<ArrayBufferLike>();
      let at = 0;
      for await (const piece of freedAfterUse(body)) {
        // Lets further reads arrive.
        await new Promise((resolve) => setImmediate(resolve));
        expect(Buffer.compare(piece, content.subarray(at, at + piece.length))).toBe(0);
        at += piece.length;
        memory.add(piece.buffer);
      }
      expect(at).toBe(content.length);
      expect(memory.size).toBeLessThan(content.length / fileLongReadBytes + 4);
      expect([...memory].filter(({ byteLength }) => byteLength > 0).length).toBeLessThan(4);
    },
  );

  it('wastes no memory when it arrives in small pieces', async () => {
    const { body } = await ask(async (socket, head) => {
      socket.setNoDelay(true);
      socket.write(head);
      for (let at = 0; at < 100_000; at += 1000) {
        await new Promise((resolve) => setTimeout(resolve, 1));
        socket.write(content.subarray(at, at + 1000));
      }
    });
    const memory = new Set<ArrayBufferLike>();
    let bytes = 0;
    for await (const piece of body) {
      memory.add(piece.buffer);
      bytes += piece.length;
      if (bytes === 100_000) break;
    }
    expect(memory.size).toBeLessThan(4);
  });

  it('applies backpressure', async () => {
    let sender: Socket | undefined;
    const { body } = await ask((socket, head) => {
      sender = socket;
      whole(socket, head);
    });
    await new Promise((resolve) => setTimeout(resolve, 200));
    expect(sender!.writableLength).toBeGreaterThan(0);
    // By this the caller distinguishes a stalled reader from a stalled server.
    expect(body.readableLength).toBeGreaterThan(0);
    expect(body.readableLength).toBeLessThan(8 * fileReadBytes);
    let bytes = 0;
    for await (const piece of body) bytes += piece.length;
    expect(bytes).toBe(content.length);
  });

  it('fails when the connection is interrupted', async () => {
    const { body } = await ask((socket, head) => {
      socket.write(head);
      socket.write(content.subarray(0, 1_000_000), () => socket.destroy());
    });
    await expect(Readable.from(body).toArray()).rejects.toThrow('aborted');
  });

  it('closes the connection when its reader leaves', async () => {
    let isClosed = false;
    const { body } = await ask((socket, head) => {
      socket
        .on('error', () => {})
        .once('close', () => {
          isClosed = true;
        });
      whole(socket, head);
    });
    for await (const _ of body) break;
    await expect.poll(() => isClosed).toBe(true);
  });

  it('is not expected in the response to HEAD', async () => {
    const { response, body } = await ask((socket, head) => void socket.write(head), { method: 'HEAD' });
    expect(body).toBe(response);
  });
});
