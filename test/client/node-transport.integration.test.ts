// Calls to servers that fail, stall, use a path prefix, or are unreachable.

import { createServer, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net';
import { create, toBinary } from '@bufbuild/protobuf';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../src/base/clock.js';
import { clientLimits } from '../../src/base/limits/client.js';
import { envelopeOf } from '../../src/base/network/envelope.js';
import { batchWrite } from '../../src/client/blobs/batch.js';
import { packBlobs } from '../../src/client/blobs/blob-pack.js';
import { type ClientTransport, openNodeTransport } from '../../src/client/node-transport.js';
import type { ConnectOptions } from '../../src/client/transport/connect-options.js';
import { BatchWriteResponseSchema } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';

const read = '/cairn.v1.BlobService/Stat';
const change = '/cairn.v1.BlobService/Delete';
const envelope = envelopeOf(new Uint8Array(1));
let servers: Server[];
let opened: ClientTransport[];
/** The requested paths. */
let asked: string[];
let waits: number[];

/** Records the backoff delays and skips them. */
const clock: Clock = {
  ...systemClock,
  after(milliseconds, callback) {
    if (milliseconds >= clientLimits.clientPingIntervalMilliseconds) return systemClock.after(milliseconds, callback);
    waits.push(milliseconds);
    return systemClock.after(1, callback);
  },
};

beforeEach(() => {
  [servers, opened, asked, waits] = [[], [], [], []];
});

afterEach(async () => {
  for (const each of opened) each.close();
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
});

async function listening(server: Server): Promise<string> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function serverWith(reply: (stream: ServerHttp2Stream) => void): Promise<string> {
  const server = createServer();
  server.on('stream', (opened, { ':path': path }) => {
    const stream = opened as ServerHttp2Stream;
    asked.push(path!);
    stream.on('error', () => {}).resume();
    reply(stream);
  });
  return listening(server);
}

/** Ends a call with a gRPC status. */
function ending(status: number, ...envelopes: Uint8Array[]) {
  return endingWith({ 'grpc-status': `${status}` }, ...envelopes);
}

function endingWith(trailers: Readonly<Record<string, string>>, ...envelopes: Uint8Array[]) {
  return (stream: ServerHttp2Stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers(trailers));
    stream.end(Buffer.concat(envelopes));
  };
}

const good = ending(0, envelope);
const busy = ending(14);

function open(urls: string | readonly string[], options: ConnectOptions = {}): ClientTransport {
  const transport = openNodeTransport(urls, options, clock);
  opened.push(transport);
  return transport;
}

async function closedAddress(): Promise<string> {
  const address = await listening(createTcpServer());
  await new Promise((resolve) => servers.pop()!.close(resolve));
  return address;
}

describe('a failing server', () => {
  it('is retried with exponential backoff, up to retryCount times, for idempotent calls', async () => {
    const transport = open(await serverWith(busy), { retryCount: 8, retryIntervalMilliseconds: 100 });
    await expect(transport.call(read, envelope)).rejects.toMatchObject({ code: 'unavailable' });
    expect(asked).toHaveLength(9);
    expect(waits).toHaveLength(8);
    for (const [i, wait] of waits.entries()) {
      const most = Math.min(100 * 2 ** i, 10_000);
      expect(wait).toBeGreaterThanOrEqual(most / 2);
      expect(wait).toBeLessThanOrEqual(most);
    }
  });

  it('is not retried for non-idempotent calls or permanent errors', async () => {
    await expect(open(await serverWith(busy)).call(change, envelope)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(open(await serverWith(ending(5))).call(read, envelope)).rejects.toMatchObject({ code: 'not_found' });
    expect(asked).toEqual([change, read]);
  });

  it('causes a failover to the next address, which is then preferred', async () => {
    const transport = open([
      await closedAddress(),
      await serverWith(busy),
      `http://${await serverWith(good)}/below/it/`,
    ]);
    // The first address cannot have received the call.
    await expect(transport.call(change, envelope)).rejects.toMatchObject({ code: 'unavailable' });
    expect(await transport.call(read, envelope)).toHaveLength(1);
    expect(await transport.call(change, envelope)).toHaveLength(1);
    expect(asked).toEqual([change, `/below/it${read}`, `/below/it${change}`]);
    expect(waits).toEqual([]);
  });

  it('causes a failover if it cannot store one blob of a batch', async () => {
    const reply = (...codes: number[]) => {
      const items = codes.map((code) => ({ status: { code } }));
      return ending(0, envelopeOf(toBinary(BatchWriteResponseSchema, create(BatchWriteResponseSchema, { items }))));
    };
    const blobs = packBlobs(
      [1, 2].map((byte) => ({ digest: digestBlob(new Uint8Array([byte])), bytes: new Uint8Array([byte]) })),
    );
    const [bad, right] = [await serverWith(reply(0, 14)), await serverWith(reply(0, 0))];
    expect(await batchWrite(open([bad, right]).call, blobs, {})).toEqual([false, false]);
    expect(waits).toEqual([]);
    // The outcomes of the other blobs are still reported.
    const outcomes = await batchWrite(open(bad, { retryCount: 2 }).call, blobs, {});
    expect(outcomes).toMatchObject([false, { code: 'unavailable' }]);
    expect([asked.length, waits.length]).toEqual([5, 2]);
  });

  it('causes a failover if it rejects a long-lived stream', async () => {
    const transport = open([await serverWith(busy), await serverWith(good)]);
    const subscription = { method: '/cairn.v1.StreamService/Subscribe', envelopes: envelope };
    await expect(transport.open(subscription)).rejects.toMatchObject({ code: 'unavailable' });
    expect(await (await transport.open(subscription)).next()).toHaveLength(1);
  });

  it.each(['unavailable', 'no_node'])('causes a failover if its response ends with %s', async (code) => {
    const broken = endingWith({ 'grpc-status': '14', 'cairn-error': code }, envelope);
    const transport = open([await serverWith(broken), await serverWith(good)]);
    const watch = { method: '/cairn.v1.EventService/WatchEvents', envelopes: envelope };
    const reply = await transport.open(watch);
    expect(await reply.next()).toHaveLength(1);
    await expect(reply.next()).rejects.toMatchObject({ code });
    const again = await transport.open(watch);
    expect([await again.next(), await again.next()]).toEqual([expect.anything(), undefined]);
  });

  it('is reported immediately if it was never reached', async () => {
    await expect(open(await closedAddress()).call(read, envelope)).rejects.toMatchObject({ code: 'unavailable' });
    expect(waits).toEqual([]);
  });
});

describe('a silent server', () => {
  const options = { timeoutMilliseconds: 50, retryCount: 0 };

  it('times out on ordinary calls, but not on calls that may be idle', async () => {
    const transport = open(
      await serverWith((stream) => stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' })),
      options,
    );
    const watch = transport.open({ method: '/cairn.v1.MetaService/WatchKeys', envelopes: envelope });
    await expect(transport.call(read, envelope)).rejects.toMatchObject({ code: 'timeout' });
    const next = (await watch).next();
    expect(await Promise.race([next.catch(() => 'failed'), transport.call(read, envelope).catch(() => 'waits')])).toBe(
      'waits',
    );
    transport.close();
    await expect(next).rejects.toMatchObject({ code: 'canceled' });
  });

  it('gets the stream timeout for blob transfers', async () => {
    const transport = open(await serverWith(() => {}), { ...options, streamTimeoutMilliseconds: 2000 });
    const long = transport.call('/cairn.v1.TreeService/CheckTree', envelope).catch(() => 'long');
    const short = transport.call(read, envelope).catch(() => 'short');
    expect(await Promise.race([long, short])).toBe('short');
    expect(await long).toBe('long');
  });
});
