// A TCP proxy that delays what clients send, and so adds a fixed latency to each request. It applies no backpressure to
// requests, so large ones need HTTP/2's flow control.

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface LatencyProxy {
  readonly url: string;
  /** The paths of the GET requests so far. */
  readonly gets: readonly string[];
  /** The PUT requests so far, and the bytes in each direction. */
  readonly traffic: { readonly puts: number; readonly sentBytes: number; readonly receivedBytes: number };
  close(): Promise<void>;
}

export async function startLatencyProxy(targetUrl: string, milliseconds: number): Promise<LatencyProxy> {
  const target = new URL(targetUrl);
  const clients = new Set<Socket>();
  const gets: string[] = [];
  const traffic = { puts: 0, sentBytes: 0, receivedBytes: 0 };
  const server = createServer({ noDelay: true }, (client) => {
    // One reused buffer keeps the proxy from becoming the bottleneck. Reading pauses until the buffer has been sent.
    const buffer = Buffer.allocUnsafe(2 ** 20);
    const callback = (length: number) => {
      traffic.receivedBytes += length;
      client.write(buffer.subarray(0, length), () => upstream.resume());
      return false;
    };
    const upstream: Socket = connect({
      port: Number(target.port),
      host: target.hostname,
      noDelay: true,
      onread: { buffer, callback },
    });
    clients.add(client);
    upstream.on('error', () => {}).on('close', () => client.destroySoon());
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.on('data', (bytes: Buffer) => {
      const path = /^GET (\S+)/.exec(bytes.toString('latin1', 0, 4096))?.[1];
      if (path !== undefined) gets.push(path);
      if (bytes.toString('latin1', 0, 5) === 'PUT /') traffic.puts++;
      traffic.sentBytes += bytes.length;
      setTimeout(() => upstream.write(bytes), milliseconds);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    gets,
    traffic,
    async close() {
      for (const client of clients) client.destroy();
      await once(server.close(), 'close');
    },
  };
}
