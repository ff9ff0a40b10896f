// Both ends of the port are in one thread, which makes no difference to the connections.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createListener } from '../../../src/api/listener/acceptor.js';
import { receiveSockets, sendSocket } from '../../../src/server/threads/socket-port.js';

/** Starts a listener for workers, and returns a function that connects to it. */
async function listen(accept: (socket: Socket) => void): Promise<() => Socket> {
  const listener = createListener(accept, true);
  // This waits for every connection that the listening thread still has open.
  onTestFinished(() => listener.close());
  const { port } = await listener.listen({ host: '127.0.0.1', port: 0 });
  return () => {
    const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    onTestFinished(() => void client.destroy());
    return client;
  };
}

function ports(): { readonly port1: MessagePort; readonly port2: MessagePort } {
  const channel = new MessageChannel();
  onTestFinished(() => channel.port1.close());
  return channel;
}

it('passes connections with all their data and their endpoints, and reports the end of each', async () => {
  const [{ port1, port2 }, ended] = [ports(), vi.fn()];
  const addresses: number[] = [];
  const echo = (socket: Socket, address: number) => {
    addresses.push(address);
    socket.on('data', (piece) => socket.write(piece.toString().toUpperCase()));
    socket.on('end', () => socket.end(` from ${socket.remotePort}`));
  };
  receiveSockets(port2, echo, ended);
  let sentCount = 0;
  const open = await listen((socket) => sendSocket(port1, socket, sentCount++));
  const indexes = Array.from({ length: 100 }, (_, index) => index);
  await Promise.all(
    indexes.map(async (index) => {
      const client = open();
      client.write(`over ${index}`);
      await once(client, 'readable');
      const { localPort } = client;
      expect(await text(client.end())).toBe(`OVER ${index} from ${localPort}`);
    }),
  );
  expect(addresses).toEqual(indexes);
  await expect.poll(() => ended.mock.calls.length).toBe(100);
});

it('closes a connection that it cannot pass', async () => {
  const { port1 } = ports();
  const results: boolean[] = [];
  const open = await listen((socket) => {
    socket.write('used');
    results.push(sendSocket(port1, socket, 0));
  });
  expect(await text(open())).toBe('used');
  expect(results).toEqual([false]);
});

it('closes the connections that a worker has not taken when it ends', async () => {
  const { port1, port2 } = ports();
  const worker = new Worker('setInterval(() => {}, 1000)', { eval: true, workerData: port2, transferList: [port2] });
  await once(worker, 'online');
  const open = await listen((socket) => {
    sendSocket(port1, socket, 0);
    void worker.terminate();
  });
  expect(await text(open())).toBe('');
});

it('closes a connection for which the process has no second descriptor', () => {
  const compiled = new URL('../../../dist/server/threads/socket-port.js', import.meta.url);
  const script = `import('${compiled}').then(({ sendSocket }) => {
    const { port1 } = new MessageChannel();
    const server = net.createServer({ pauseOnConnect: true }, (socket) => {
      assert.throws(() => { for (;;) fs.openSync('/dev/null'); }, { code: 'EMFILE' });
      fs.writeSync(1, 'sent: ' + sendSocket(port1, socket, 0));
      server.close();
    });
    server.listen(0, '127.0.0.1', () => {
      net.connect(server.address().port, '127.0.0.1').resume().on('close', () => fs.writeSync(1, ', closed'));
    });
  })`;
  const args = ['-c', 'ulimit -n 128 && exec "$0" --eval "$1"', process.execPath, script];
  expect(execFileSync('sh', args, { encoding: 'utf8', timeout: 60_000 })).toBe('sent: false, closed');
});
