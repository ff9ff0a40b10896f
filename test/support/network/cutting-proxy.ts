// A TCP proxy that cuts connections after a byte count or on demand, and can corrupt the bytes that it forwards.

import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface CuttingProxy {
  readonly url: string;
  /** Connections accepted so far. */
  readonly connectionCount: number;
  /** Bytes passed on to the server so far. */
  readonly bytesToServer: number;
  /** Bytes received from the server so far. */
  readonly bytesToClient: number;
  /** Bytes towards the client after which each new connection is cut; Infinity at first. */
  cutAfterBytes: number;
  /** Bytes towards the server after which each new connection is cut; Infinity at first. */
  cutAfterBytesToServer: number;
  /** Remaining bytes towards the client, over all connections; then they stall but stay open. Infinity at first. */
  bytesUntilStall: number;
  /** Bytes towards the server after which each new connection passes no more, but stays open; Infinity at first. */
  stallAfterBytesToServer: number;
  /** Called with all bytes towards the client, which it may change. */
  alter: (bytes: Buffer) => void;
  /** While set, connections are accepted and immediately cut. */
  refuses: boolean;
  cutAll(): void;
  close(): Promise<void>;
}

export async function startCuttingProxy(targetUrl: string): Promise<CuttingProxy> {
  const sockets = new Set<Socket>();
  const target = new URL(targetUrl);
  const server = createServer((client) => {
    proxy.connectionCount++;
    if (proxy.refuses) {
      client.destroy();
      return;
    }
    const upstream = connect(Number(target.port), target.hostname);
    const cut = () => {
      client.destroy();
      upstream.destroy();
    };
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on('error', cut);
      socket.on('close', () => {
        sockets.delete(socket);
        cut();
      });
    }
    let left = proxy.cutAfterBytes;
    let leftToServer = proxy.cutAfterBytesToServer;
    let leftUntilStall = proxy.stallAfterBytesToServer;
    client.on('data', (bytes: Buffer) => {
      leftUntilStall -= bytes.length;
      if (leftUntilStall < 0) return void client.unpipe(upstream).pause();
      if (leftToServer < 0) return;
      const allowed = bytes.subarray(0, leftToServer);
      proxy.bytesToServer += allowed.length;
      leftToServer -= bytes.length;
      // A reset would discard the bytes that the server has not read yet. The cut follows when it responds or closes.
      if (leftToServer < 0) upstream.end(allowed);
      else if (!upstream.write(bytes)) {
        client.pause();
        upstream.once('drain', () => client.resume());
      }
    });
    client.on('end', () => upstream.end());
    upstream.on('data', (bytes: Buffer) => {
      proxy.alter(bytes);
      proxy.bytesToClient += bytes.length;
      left -= bytes.length;
      proxy.bytesUntilStall -= bytes.length;
      if (left < 0 || leftToServer < 0) cut();
      else if (proxy.bytesUntilStall < 0) upstream.pause();
      else if (!client.write(bytes)) {
        upstream.pause();
        client.once('drain', () => upstream.resume());
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const cutAll = () => {
    for (const socket of sockets) socket.destroy();
  };
  const proxy: { -readonly [Key in keyof CuttingProxy]: CuttingProxy[Key] } = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    connectionCount: 0,
    bytesToServer: 0,
    bytesToClient: 0,
    cutAfterBytes: Number.POSITIVE_INFINITY,
    cutAfterBytesToServer: Number.POSITIVE_INFINITY,
    bytesUntilStall: Number.POSITIVE_INFINITY,
    stallAfterBytesToServer: Number.POSITIVE_INFINITY,
    alter: () => {},
    refuses: false,
    cutAll,
    close: () =>
      new Promise<void>((resolve) => {
        server.close(() => resolve());
        cutAll();
      }),
  };
  return proxy;
}
