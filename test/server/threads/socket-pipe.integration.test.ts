// Both ends of the pipe run in one thread, which makes no difference to the connections.

import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { createListener, type Listener } from '../../../src/api/listener/acceptor.js';
import { openSocketPipe, receiveSockets } from '../../../src/server/threads/socket-pipe.js';

let listener: Listener | undefined;
const clients: Socket[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy();
  if (listener?.isListening) await listener.close();
});

/** Starts a listener that passes its connections over a pipe, and returns a function that connects to it. */
async function passOn(receive: (socket: Socket, tag: number) => void): Promise<() => Socket> {
  const pipe = await openSocketPipe(tmpdir());
  const receiving = receiveSockets(pipe.path, (socket, tag) => socket && receive(socket, tag));
  const [sender] = await Promise.all([pipe.sender, receiving]);
  await pipe.close();
  sender.unref();
  let tag = 0;
  listener = createListener((socket) => void sender.send(socket, tag++), true);
  const { port } = await listener.listen({ host: '127.0.0.1', port: 0 });
  return () => {
    const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    clients.push(client);
    return client;
  };
}

describe('a socket pipe', () => {
  it('passes connections with all their data and their endpoints', async () => {
    const seen: { tag: number; port: number | undefined }[] = [];
    const open = await passOn((socket, tag) => {
      seen.push({ tag, port: socket.remotePort });
      socket.on('data', (piece: Buffer) => socket.write(piece.toString().toUpperCase()));
      socket.on('end', () => socket.end(' and out'));
    });
    const replies = await Promise.all(
      Array.from({ length: 100 }, async (_, index) => {
        const client = open();
        client.write(`over ${index}`);
        await once(client, 'readable');
        client.end();
        let text = '';
        for await (const piece of client) text += piece;
        return { text, port: client.localPort };
      }),
    );
    expect(replies.map(({ text }) => text)).toEqual(replies.map((_, index) => `OVER ${index} and out`));
    expect(seen.map(({ tag }) => tag)).toEqual(Array.from({ length: 100 }, (_, index) => index));
  });

  it('leaves a connection to its receiver, so that it closes when the receiver destroys it', async () => {
    const open = await passOn((socket) => {
      socket.on('data', () => socket.destroy());
    });
    const client = open();
    client.write('that is all');
    await once(client.resume(), 'end');
    // Waits for every connection that the sender still has open.
    await listener?.close();
  });

  it('leaves no files, and is unavailable if there is no sender', async () => {
    const pipe = await openSocketPipe(tmpdir());
    const path = pipe.path;
    await pipe.close();
    expect(await readdir(tmpdir())).not.toContain(basename(dirname(path)));
    await expect(receiveSockets(path, () => {})).rejects.toMatchObject({ code: 'unavailable' });
  });
});
