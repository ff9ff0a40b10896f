import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

let served: Served;
beforeAll(async () => {
  served = await serve(new MemoryStore());
});
afterAll(() => served.server.close());

const h2c = 'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n';
const put = (name: string, headers: string) =>
  `PUT /files/${name} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: 5\r\n\r\nhello`;

function send(requests: string): Promise<string> {
  const socket = connect(served.port, '127.0.0.1');
  socket.write(requests);
  return text(socket);
}

it('serves requests that offer h2c as ordinary ones, in order and on one connection', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  const socket = connect(served.port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  let responses = '';
  socket.on('data', (piece) => {
    responses += piece;
  });
  for (let round = 1; round < 20; round++) {
    socket.write(put(`before-${round}`, '') + put(`${round}`, h2c));
    while (responses.match(/HTTP\/1\.1 201/g)?.length !== 2 * round) await once(socket, 'data');
  }
  expect(await (await fetch(`${served.url}/files/19`)).text()).toBe('hello');
  expect(warn).not.toHaveBeenCalled();
});

it('does not lose the length of a body behind many headers', async () => {
  await send(put('many', `Connection: close\r\n${h2c}${'a: b\r\n'.repeat(2100)}`)).catch(() => {});
  expect(await (await fetch(`${served.url}/files/many`)).text()).not.toBe('');
});
