// Open-ended calls on a server with workers, after their token is revoked.

import { request } from 'node:http';
import { createConnection } from 'node:net';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/client.js';
import { EventService } from '../../src/gen/cairn/v1/event_service_pb.js';
import { ContentAddressableStorage } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { password } from '../support/accounts.js';
import { startCairnServer } from '../support/cairn-process.js';
import { LmofClient } from '../support/lmof-client.js';
import { withDirectory } from '../support/local-store.js';

/** Opens one call of each kind. `open` has the kinds that have not ended. */
async function openCalls(url: string, token: string, stream: string) {
  const open = new Set<string>();
  const headers = { authorization: `Bearer ${token}` };
  const http = (kind: string, method: string, path: string, more = {}) => {
    open.add(kind);
    const call = request(url + path, { method, headers: { ...headers, ...more }, agent: false });
    return call.on('error', () => {}).on('close', () => open.delete(kind));
  };
  const publishing = http('publish', 'POST', `/streams/${stream}`);
  publishing.write('first');
  await expect
    .poll(async () => (await fetch(`${url}/streams/${stream}`, { method: 'HEAD', headers })).status)
    .toBe(200);
  const reading = http('read', 'GET', `/streams/${stream}`).end();
  await new Promise((resolve) =>
    reading.on('response', (response) => response.on('error', () => {}).on('data', resolve)),
  );
  const uploading = http('upload on a worker', 'POST', '/blobs');
  uploading.write('never the last bytes');

  const sessionManager = new Http2SessionManager(url);
  const events = createClient(EventService, createGrpcTransport({ baseUrl: url, sessionManager }));
  open.add('watch');
  const watch = async () => {
    for await (const _event of events.watchEvents({}, { headers }));
  };
  void Promise.allSettled([watch()]).then(() => open.delete('watch'));

  open.add('negotiation on the fast path');
  const blobs = createClient(ContentAddressableStorage, createGrpcTransport({ baseUrl: url, sessionManager }));
  async function* oneRequest() {
    yield {};
    await new Promise(() => {});
  }
  const negotiation = blobs.negotiateBlobs(oneRequest(), { headers })[Symbol.asyncIterator]();
  await negotiation.next();
  void Promise.allSettled([negotiation.next()]).then(() => open.delete('negotiation on the fast path'));

  const socket = createConnection(Number(new URL(url).port), '127.0.0.1').on('close', () => open.delete('lmof'));
  open.add('lmof');
  const lmof = new LmofClient(socket);
  lmof.sendJson('AUTH', 1n, { token });
  expect(await lmof.receiveJson()).toMatchObject({ data: { user: 'root' } });
  const close = () => {
    for (const each of [publishing, reading, uploading, socket]) each.destroy();
    sessionManager.abort();
  };
  return { open, close };
}

it('ends the calls of a revoked token, and no others', () =>
  withDirectory(async (data) => {
    const server = await startCairnServer(['--data', data, '--workers', '1'], { ownProcess: true });
    const admin = connect(server.url, { user: 'root', password });
    try {
      const accounts = await admin.accounts();
      await accounts.addAccount({ name: 'root', roles: ['admin'], password });
      const [leaked, kept] = [await accounts.createToken({}), await accounts.createToken({})];
      const revoked = await openCalls(server.url, leaked.token, 'one');
      const valid = await openCalls(server.url, kept.token, 'two');
      expect([revoked.open.size, valid.open.size]).toEqual([6, 6]);
      await accounts.revokeToken(undefined, leaked.id);
      await expect.poll(() => [...revoked.open], { timeout: 60_000 }).toEqual([]);
      expect(valid.open.size).toBe(6);
      valid.close();
    } finally {
      admin.close();
      await server.stop('SIGKILL');
    }
  }));
