// Sends arbitrary bytes to a real server's listener. The server must still serve the next valid request.

import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { internalMessage } from '../../src/api/common/error-map.js';
import { formatHash } from '../../src/base/digest.js';
import { blobOf, expectSameBytes } from '../conformance/blob-store-kit.js';
import { type Served, serve } from '../support/servers/served.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { mutateBytes, mutateText } from './fuzzing.js';

let served: Served;
let name: string;
const bytes = blobOf(1000);

beforeAll(async () => {
  const store = new MemoryStore();
  const { digest } = await store.write(bytes);
  name = formatHash(digest.hash).slice('blake3:'.length);
  served = await serve(store);
});

afterAll(() => served.server.close());

/**
 * Sends the pieces, and waits for the end of the response or the timeout. Without a timeout, waits for the first bytes
 * of the response.
 */
function send(pieces: readonly Uint8Array[], timeoutMilliseconds?: number): Promise<number> {
  return new Promise((resolve) => {
    let received = 0;
    const socket = connect(served.port, '127.0.0.1');
    const done = () => {
      clearTimeout(timer);
      socket.destroy();
      resolve(received);
    };
    const timer = timeoutMilliseconds === undefined ? undefined : setTimeout(done, timeoutMilliseconds);
    socket.on('error', done);
    socket.on('close', done);
    socket.on('data', (data) => {
      received += data.length;
      if (timer === undefined) done();
    });
    for (const piece of pieces) socket.write(piece);
  });
}

async function expectAlive(): Promise<void> {
  const response = await fetch(`${served.url}/blobs/${name}`);
  expect(response.status).toBe(200);
  expectSameBytes(new Uint8Array(await response.arrayBuffer()), bytes);
}

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** A random HTTP/2 frame, sometimes with a wrong length. */
function frame(random: SeededRandom): Uint8Array {
  const payload = random.bytes(random.pick([0, 4, 5, 6, 8, 30, 300]));
  const head = Buffer.alloc(9);
  head.writeUIntBE(random.chance(0.9) ? payload.length : random.below(2 ** 24), 0, 3);
  head[3] = random.below(12);
  head[4] = random.below(256);
  head.writeUInt32BE(random.pick([0, 0, 1, 1, 3, 2, 2 ** 31 - 1]), 5);
  return Buffer.concat([head, payload]);
}

function requests(): string[] {
  const get = `GET /blobs/${name} HTTP/1.1\r\nHost: 127.0.0.1\r\nRange: bytes=0-9\r\n\r\n`;
  const put = `PUT /blobs/${name} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 5\r\n\r\nhello`;
  const chunked =
    'POST /blobs HTTP/1.1\r\nHost: 127.0.0.1\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n';
  const call =
    'POST /cairn.v1.BlobService/List HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}';
  return [get, put, chunked, call, 'LMOF\x01\x00\x00\x00'];
}

describe('the listener', () => {
  itRandom('any bytes', 12, async (random) => {
    const volley = Array.from({ length: 8 }, () => send([random.bytes(random.below(2000))], 60));
    await Promise.all(volley);
    await expectAlive();
  });

  itRandom('damaged HTTP/1.1', 8, async (random) => {
    const volley = Array.from({ length: 8 }, () => {
      const request = mutateBytes(random, Buffer.from(random.pick(requests())));
      const cut = random.below(request.length + 1);
      return send([request.subarray(0, cut), request.subarray(cut)], 60);
    });
    await Promise.all(volley);
    await expectAlive();
  });

  itRandom('damaged HTTP/2', 8, async (random) => {
    const settings = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]);
    const volley = Array.from({ length: 8 }, () => {
      const start = random.chance(0.8) ? preface : mutateBytes(random, preface);
      const frames = Array.from({ length: random.between(1, 10) }, () => frame(random));
      return send([start, ...(random.chance(0.8) ? [settings] : []), ...frames], 60);
    });
    await Promise.all(volley);
    await expectAlive();
  });

  itRandom('first bytes one by one', 3, async (random) => {
    const request = Buffer.from(random.pick([requests()[0]!, preface.toString('latin1')]), 'latin1');
    const pieces = Array.from(request, (byte) => Uint8Array.of(byte));
    expect(await send(pieces)).toBeGreaterThan(0);
  });
});

describe('requests', () => {
  itRandom('Range headers', 80, async (random) => {
    const samples = ['bytes=0-99', 'bytes=5-', 'bytes=-5', 'bytes=0-0,5-6,-1', 'bytes=1000-', 'bytes=-0'];
    const header = mutateText(random, samples, '0123456789-,= bytes').replace(/[^\x20-\x7e]/g, '');
    const response = await fetch(`${served.url}/blobs/${name}`, { headers: { range: header } });
    const body = new Uint8Array(await response.arrayBuffer());
    expect([200, 206, 416], header).toContain(response.status);
    if (response.status === 200) expectSameBytes(body, bytes);
    const range = /^bytes (\d+)-(\d+)\/1000$/.exec(response.headers.get('content-range') ?? '');
    if (response.status === 206 && range !== null)
      expectSameBytes(body, bytes.subarray(Number(range[1]), Number(range[2]) + 1));
  });

  itRandom('paths', 80, async (random) => {
    const samples = [`/blobs/${name}`, '/blobs/', '/healthz', '/metrics', '/zako.v1.transport.Transport/Download'];
    const path = mutateText(random, samples, '/%.?#&=:0aé ');
    const method = random.pick(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS', 'PATCH']);
    if (method === 'DELETE' && path.includes(name)) return;
    const url = new URL(`${served.url}/`);
    url.pathname = path;
    const init = method === 'PUT' || method === 'POST' ? { method, body: seededRandom(3).bytes(10) } : { method };
    const response = await fetch(url, init);
    await response.arrayBuffer();
    expect(response.status, `${method} ${url.pathname}`).not.toBe(500);
  });

  itRandom('bodies of calls', 60, async (random) => {
    const envelope = Buffer.concat([
      Buffer.from([random.pick([0, 0, 1, 2, 3, 0x80, 0xff])]),
      lengthOf(random, 20),
      random.bytes(20),
    ]);
    const path = random.pick([
      'zako.v1.cas.ContentAddressableStorage/NegotiateBlobs',
      'zako.v1.transport.Transport/Download',
      'zako.v1.transport.Transport/Upload',
      'cairn.v1.BlobService/FindMissing',
      'cairn.v1.BlobService/BatchWrite',
      'cairn.v1.BlobService/List',
    ]);
    const contentType = random.pick([
      'application/proto',
      'application/json',
      'application/connect+proto',
      'application/grpc-web+proto',
      'application/grpc+proto',
      'text/plain',
    ]);
    const headers = { 'content-type': contentType, 'connect-protocol-version': '1' };
    const body = mutateBytes(random, envelope);
    const response = await fetch(`${served.url}/${path}`, { method: 'POST', headers, body: new Uint8Array(body) });
    const text = await response.text();
    // Connect reports invalid protobuf as `internal`, with a description. Only unexpected server errors have this text.
    expect(text, `${path} ${contentType}`).not.toContain(internalMessage);
  });
});

function lengthOf(random: SeededRandom, bytesFollowing: number): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(random.pick([bytesFollowing, bytesFollowing, 0, 1, bytesFollowing + 1, 2 ** 24, 2 ** 32 - 1]));
  return length;
}
