// A network link of limited speed: a TCP proxy on loopback that counts the bytes that cross it. All connections share
// the rate of each direction. The link adds no latency.

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';

/** How far a direction may run ahead of its rate. Timers are too coarse for less. */
const burstMilliseconds = 5;

export class Link {
  /** In both directions together. */
  bytes = 0;
  /** The server's port. Set it before the first connection. */
  target = 0;
  readonly #server = createServer({ noDelay: true, allowHalfOpen: true }, (client) => this.#accept(client));
  readonly #sockets = new Set<Socket>();
  /** For each direction, when the bytes that it has taken so far will have crossed. */
  readonly #busyUntil = [0, 0];

  private constructor(private readonly bytesPerSecond: number) {}

  static async open(megabitsPerSecond: number): Promise<Link> {
    const link = new Link((megabitsPerSecond * 1e6) / 8);
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    return link;
  }

  /** `HOST:PORT` */
  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #accept(client: Socket): void {
    const server = connect({ host: '127.0.0.1', port: this.target, noDelay: true, allowHalfOpen: true });
    const pair = [client, server];
    for (const [direction, from] of pair.entries()) {
      this.#sockets.add(from.once('close', () => this.#sockets.delete(from)));
      from.on('error', () => pair[1 - direction]!.destroy());
      const pieces = this.#paced(from.iterator({ destroyOnReturn: false }), direction);
      // A reset ends both sockets, and the programs at the ends report it.
      pipeline(pieces, pair[1 - direction]!).catch(() => from.destroy());
    }
  }

  async *#paced(pieces: AsyncIterable<Buffer>, direction: number): AsyncGenerator<Buffer> {
    for await (const piece of pieces) {
      this.bytes += piece.length;
      const now = performance.now();
      const start = Math.max(now - burstMilliseconds, this.#busyUntil[direction]!);
      const end = start + (1000 * piece.length) / this.bytesPerSecond;
      this.#busyUntil[direction] = end;
      if (end - now > burstMilliseconds) await sleep(end - now);
      yield piece;
    }
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
