// An unreliable network in front of an object store: an HTTP proxy that delays, rejects, duplicates and drops requests
// and responses. The faults are determined by a seed and the order of arrival.

import { Agent, createServer, type IncomingMessage, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { sleep, systemClock } from '../../../src/base/clock.js';
import type { SeededRandom } from '../simulation/random.js';

export interface FaultyProxy {
  readonly url: string;
  /** The probability of each kind of fault, per request. */
  share: number;
  /** The probability of `503 SlowDown`, in addition. */
  throttledShare: number;
  /** Added to every request. */
  delayMilliseconds: number;
  /** Counts of injected faults, by kind. */
  readonly happened: ReadonlyMap<string, number>;
  readonly requestsCount: number;
  close(): Promise<void>;
}

interface UpstreamResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: Buffer;
}

const lateMillisecondsMax = 5000;
const slowMillisecondsMax = 1000;
const errorBody = '<Error><Code>InternalError</Code><Message>no luck</Message></Error>';

export async function startFaultyProxy(targetUrl: string, random: SeededRandom): Promise<FaultyProxy> {
  const target = new URL(targetUrl);
  const agent = new Agent({ keepAlive: true, maxSockets: 128 });
  const happened = new Map<string, number>();
  const happens = (what: string, share = proxy.share) => {
    if (!random.chance(share)) return false;
    happened.set(what, (happened.get(what) ?? 0) + 1);
    return true;
  };
  const forward = ({ method, url, headers }: IncomingMessage, body: Buffer) =>
    new Promise<UpstreamResponse>((resolve, reject) => {
      const { hostname, port } = target;
      const sent = request({ agent, hostname, port, method, path: url, headers }, async (response) => {
        const bytes = await readAll(response).catch(reject);
        if (bytes) resolve({ status: response.statusCode!, headers: response.headers, body: bytes });
      });
      sent.on('error', reject).end(body);
    });

  let requestsCount = 0;
  const server = createServer(async (incoming, outgoing) => {
    requestsCount++;
    const cut = () => incoming.socket.destroy();
    const isChange = incoming.method !== 'GET' && incoming.method !== 'HEAD';
    try {
      const body = await readAll(incoming);
      if (proxy.delayMilliseconds > 0) await sleep(systemClock, proxy.delayMilliseconds);
      if (happens('refused', proxy.share + proxy.throttledShare))
        return void outgoing.writeHead(503).end('<Error><Code>SlowDown</Code></Error>');
      if (happens('lost on the way')) return void cut();
      if (isChange && happens('arrives late, when it was given up')) {
        cut();
        await sleep(systemClock, random.below(lateMillisecondsMax));
        return void (await forward(incoming, body));
      }
      if (happens('slow')) await sleep(systemClock, random.below(slowMillisecondsMax));
      const response = await forward(incoming, body);
      if (isChange && happens('arrives twice')) await forward(incoming, body);
      if (happens('response lost')) return void cut();
      if (isChange && happens('an error that looks like a success')) return void outgoing.writeHead(200).end(errorBody);
      // A chunked response has no Content-Length, so set one.
      const { 'transfer-encoding': _, ...headers } = response.headers;
      outgoing.writeHead(response.status, {
        ...headers,
        ...(incoming.method !== 'HEAD' && { 'content-length': response.body.length }),
      });
      if (response.body.length === 0 || !happens('response truncated')) return void outgoing.end(response.body);
      outgoing.write(response.body.subarray(0, random.below(response.body.length)), cut);
    } catch {
      // The client or the server has disconnected.
      cut();
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const proxy: FaultyProxy = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    share: 0,
    throttledShare: 0,
    delayMilliseconds: 0,
    happened,
    get requestsCount() {
      return requestsCount;
    },
    close: () =>
      new Promise((resolve) => {
        agent.destroy();
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
  return proxy;
}

async function readAll(message: IncomingMessage): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of message) pieces.push(piece);
  return Buffer.concat(pieces);
}
