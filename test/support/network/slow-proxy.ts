// A TCP proxy that limits the rate of each direction, over all its connections, as a slow link does.

import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface SlowProxy {
  readonly url: string;
  bytesPerSecond: number;
  /** The bytes that clients have sent and received. */
  sentBytes: number;
  receivedBytes: number;
  close(): Promise<void>;
}

export async function startSlowProxy(targetUrl: string, bytesPerSecond: number): Promise<SlowProxy> {
  const target = new URL(targetUrl);
  const sockets = new Set<Socket>();
  const busyUntil = { up: 0, down: 0 };
  const forward = (from: Socket, to: Socket, direction: keyof typeof busyUntil) => {
    sockets.add(from);
    from.on('error', () => {}).on('close', () => to.destroySoon());
    from.on('data', async (bytes: Buffer) => {
      from.pause();
      proxy[direction === 'up' ? 'sentBytes' : 'receivedBytes'] += bytes.length;
      // In short pieces, so that a message arrives gradually.
      for (let start = 0; start < bytes.length && !to.destroyed; start += 16_384) {
        const piece = bytes.subarray(start, start + 16_384);
        const now = performance.now();
        busyUntil[direction] = Math.max(busyUntil[direction], now) + (1000 * piece.length) / proxy.bytesPerSecond;
        const delay = busyUntil[direction] - now;
        if (delay >= 1) await new Promise((resolve) => setTimeout(resolve, delay));
        await new Promise((resolve) => to.write(piece, resolve));
      }
      from.resume();
    });
  };
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: Number(target.port), host: target.hostname, noDelay: true });
    forward(client, upstream, 'up');
    forward(upstream, client, 'down');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const proxy: SlowProxy = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    bytesPerSecond,
    sentBytes: 0,
    receivedBytes: 0,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const socket of sockets) socket.destroy();
      }),
  };
  return proxy;
}
