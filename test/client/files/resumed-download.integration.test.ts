import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import { HttpCaller } from '../../../src/client/files/http-caller.js';
import { resumedDownload } from '../../../src/client/files/resumed-download.js';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function addressOf(respond: RequestListener): Promise<string> {
  const server = createServer(respond).listen(0, '127.0.0.1');
  servers.push(server);
  await new Promise((resolve) => server.once('listening', resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const interrupts: RequestListener = (_request, response) => {
  response.writeHead(200, { 'content-length': 4 }).flushHeaders();
  setImmediate(() => response.destroy());
};

/** Downloads four bytes, with one server per handler. */
async function download(...handlers: readonly RequestListener[]): Promise<string> {
  const timeouts = { connectTimeoutMilliseconds: 240_000, timeoutMilliseconds: 240_000 };
  const options = { ...timeouts, maxConnections: 1, retryCount: 0, retryIntervalMilliseconds: 1 };
  const addresses = await Promise.all(handlers.map(addressOf));
  const caller = new HttpCaller({ ...options, addresses }, systemClock, systemRandom);
  const open = async () => {
    const { body } = await caller.call({ method: 'GET', path: '/', isIdempotent: true });
    return { body, tag: undefined };
  };
  const pieces: Uint8Array[] = [];
  try {
    for await (const piece of resumedDownload({ size: 4, signal: undefined, open })) pieces.push(piece);
    return Buffer.concat(pieces).toString();
  } finally {
    caller.close();
  }
}

it('fails over if a response is interrupted before its first byte', async () => {
  expect(await download(interrupts, (_request, response) => response.end('film'))).toBe('film');
});

it('fails if every response is interrupted', async () => {
  expect(await download(interrupts, interrupts).catch(errorCode)).toBe('unavailable');
});
