import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import { PostgresHost } from '../../../src/meta/postgres/postgres-host.js';
import { postgresSettings } from '../../../src/meta/postgres/postgres-settings.js';

const authentication = (kind: number, text = '') =>
  Buffer.from([82, 0, 0, 0, 8 + text.length, 0, 0, 0, kind, ...Buffer.from(text)]);
const ready = Buffer.from('Z\0\0\0\x05I');

it.each([
  ['asks for the plain password', [authentication(3)]],
  ['asks for no password', [authentication(0), ready]],
  ['has a wrong signature', [authentication(12, 'v=AAAA'), authentication(0), ready]],
])('with required channel binding, sends nothing more to a server that %s', async (_, messages) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `postgres://u:p@127.0.0.1:${(server.address() as AddressInfo).port}?sslmode=disable&channel_binding=require`;
  const host = new PostgresHost(postgresSettings(url, {})[0]!);
  const refused = expect(host.query('select')).rejects.toMatchObject({ code: 'unavailable' });
  const [socket] = (await once(server, 'connection')) as [Socket];
  await once(socket, 'data');
  socket.write(Buffer.concat(messages));
  expect(await socket.toArray()).toEqual([]);
  await refused;
  await host.close();
  server.close();
});
