// A batch upload that gets no response. The first tests fire the socket's timeouts themselves.

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { type ClientRequest, createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { livenessProbesCountMax } from '../../../src/client/files/http-caller.js';

type Probe = (response: ServerResponse, request: ClientRequest) => void;
const alive: Probe = (response) => response.end();

it.each<[string, Probe, number, string]>([
  ['goes on while the server is alive', alive, 3, 'stored'],
  ['ends at last although the server is alive', alive, livenessProbesCountMax + 1, 'timeout'],
  ['ends if the server is frozen', (_, request) => request.socket!.emit('timeout'), 1, 'timeout'],
  ['ends if only a proxy responds', (response) => response.writeHead(502).end(), 1, 'timeout'],
])('%s', async (_, probe, timeoutsCount, want) => {
  const requests: ClientRequest[] = [];
  const onStart = (message: unknown) => void requests.push((message as { request: ClientRequest }).request);
  subscribe('http.client.request.start', onStart);
  const received = Promise.withResolvers<ServerResponse>();
  const server = createServer((request, response) => {
    if (request.url === '/livez') probe(response, requests.at(-1)!);
    else request.resume().on('end', () => received.resolve(response));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const addresses = [`127.0.0.1:${(server.address() as AddressInfo).port}`];
  // The probe must not wait for the batch's connection.
  const files = new FileClient({
    addresses,
    maxConnections: 1,
    timeoutMilliseconds: 240_000,
    connectTimeoutMilliseconds: 240_000,
  });
  onTestFinished(() => {
    unsubscribe('http.client.request.start', onStart);
    files.close();
    server.close().closeAllConnections();
  });
  const outcome = files.uploadBatch([{ name: 'a', content: 'a' }]).then(() => 'stored', errorCode);
  const response = await received.promise;
  const socket = requests.at(-1)!.socket!;
  const listenersCount = socket.listenerCount('timeout');
  for (let count = 0; count < timeoutsCount; count++) {
    socket.emit('timeout');
    await expect.poll(() => socket.destroyed || socket.listenerCount('timeout') === listenersCount).toBe(true);
  }
  response.end(JSON.stringify({ code: 0, data: { results: [{ data: { file_id: 'f_1' } }] } }));
  expect(await outcome).toBe(want);
});

it('times out on a silent server, also after its source has paused for longer than the timeout', async () => {
  const server = createServer((request) => request.resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const addresses = [`127.0.0.1:${(server.address() as AddressInfo).port}`];
  const files = new FileClient({ addresses, timeoutMilliseconds: 20, connectTimeoutMilliseconds: 240_000 });
  onTestFinished(() => {
    files.close();
    server.close().closeAllConnections();
  });
  async function* content() {
    yield Buffer.from('one');
    await sleep(200);
    yield Buffer.from('two');
  }
  expect(await files.uploadBatch([{ name: 'a', content: content() }]).catch(errorCode)).toBe('timeout');
});
