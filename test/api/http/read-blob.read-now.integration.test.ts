// The general handler serves and records a blob from `readNow` like any other.

import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Call } from '../../../src/api/common/call-log.js';
import { httpHandler } from '../../../src/api/http/http-handler.js';
import { sliceType } from '../../../src/api/http/read-slice.js';
import { createMetrics } from '../../../src/api/metrics/metrics.js';
import { formatHash, hashHex } from '../../../src/base/digest.js';
import { systemRandom } from '../../../src/base/random.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { openAuthorizer } from '../../support/access/open-authorizer.js';
import { ask, type TestRequest } from '../../support/protocols/http-client.js';
import { streamMemory } from '../../support/servers/stream-memory.js';
import { seededRandom } from '../../support/simulation/random.js';
import { memoryOutboards } from '../../support/stores/memory-outboards.js';
import { ReadyStore } from '../../support/stores/ready-store.js';

const blob = seededRandom(7).bytes(10_000);
const { hash } = digestBlob(blob);
const path = `/blobs/${hashHex(hash)}`;

let store: ReadyStore;
let server: Server;
let port: number;
let calls: Call[];

beforeEach(async () => {
  store = await ReadyStore.of(blob);
  calls = [];
  const handler = httpHandler({
    store,
    outboards: memoryOutboards(store),
    authorizer: openAuthorizer,
    ...streamMemory(),
    random: systemRandom,
    logger: { error: () => {}, warn: () => {} },
    metrics: createMetrics({ connections: () => 0 }),
    serving: { status: 'serving' },
    nextCallId: () => 'call',
    onCall: (call) => calls.push(call),
  });
  server = createServer(handler.handler);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  ({ port } = server.address() as AddressInfo);
});
afterEach(() => {
  server.closeAllConnections();
  server.close();
});

/** Omits the date, which may differ between two responses. */
async function responseTo(asked: TestRequest, at: string) {
  const { headers, ...response } = await ask('h1', `http://127.0.0.1:${port}${at}`, asked);
  return { ...response, headers: { ...headers, date: '' } };
}

describe('the response is the same', () => {
  it.each<TestRequest & { name: string; at?: string; isReadNow: boolean }>([
    { name: 'to a plain request', isReadNow: true },
    { name: 'with any other Accept', headers: { accept: 'text/html, */*;q=0.1' }, isReadNow: true },
    { name: 'to HEAD', method: 'HEAD', isReadNow: false },
    { name: 'to a request with a query', at: `${path}?a`, isReadNow: true },
    { name: 'with a prefixed digest', at: `/blobs/${formatHash(hash)}`, isReadNow: true },
    { name: 'for an absent blob', at: `/blobs/${'0'.repeat(64)}`, isReadNow: false },
    { name: 'for a range', headers: { range: 'bytes=3-9' }, isReadNow: false },
    { name: 'when the client has it cached', headers: { 'if-none-match': `"${formatHash(hash)}"` }, isReadNow: false },
    { name: 'when a condition fails', headers: { 'if-match': '"other"' }, isReadNow: false },
    { name: 'as a slice', headers: { accept: sliceType.toUpperCase() }, isReadNow: false },
    {
      name: 'to a request with a body',
      headers: { 'content-length': '4' },
      body: Buffer.from('why?'),
      isReadNow: false,
    },
  ])('$name', async ({ name: _name, at = path, isReadNow, ...asked }) => {
    const response = await responseTo(asked, at);
    expect(store.readsNow).toBe(isReadNow ? 1 : 0);
    store.isReady = false;
    expect(await responseTo(asked, at)).toEqual(response);
    await expect.poll(() => calls.length).toBe(2);
    const [first, second] = calls.map((call) => ({ ...call, peer: '', milliseconds: 0 }));
    expect(first).toEqual(second);
  });
});

it('records responses that the client did not read as canceled', async () => {
  const socket = connect(port, '127.0.0.1').pause();
  await once(socket, 'connect');
  // Far more responses than the kernel buffers for a client that does not read.
  socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`.repeat(5000));
  await expect.poll(() => store.readsNow).toBeGreaterThan(0);
  const seen = async () => {
    const before = store.readsNow;
    await new Promise((resolve) => setTimeout(resolve, 20));
    return store.readsNow - before;
  };
  await expect.poll(seen).toBe(0);
  socket.destroy();
  await expect.poll(() => store.readsNow - calls.length).toBe(0);
  expect(calls.map(({ code }) => code)).toContain('canceled');
});
