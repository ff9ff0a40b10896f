// The release check of every client, against mock servers that accept any call and ignore its restrictions.

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Transport } from '@connectrpc/connect';
import { describe, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { CairnError, errorCode } from '../../src/base/errors.js';
import * as browser from '../../src/client/browser.js';
import { digestBlob, FileClient } from '../../src/client/client.js';
import type { BasicFileClient } from '../../src/client/files/basic-file-client.js';
import { checkRelease } from '../../src/client/release-check.js';
import { AccessClient } from '../../src/client/services/access-client.js';
import { BlockClient } from '../../src/client/services/block-client.js';
import { NamedTreeClient } from '../../src/client/services/named-tree-client.js';
import { RetentionClient } from '../../src/client/services/retention-client.js';
import { StreamClient } from '../../src/client/services/stream-client.js';

const refusal = { code: 'unimplemented', reason: 'old_server' };
const { hash } = digestBlob('');
const timed = { last: 1, withinSeconds: 60 };

describe('the rule', () => {
  it.each([
    ['0.12.0', true],
    ['0.12.1-rc.1', true],
    ['0.100.0', true],
    ['1.0.0', true],
    ['0.11.9', false],
    ['0.2.0', false],
    ['unknown', false],
    ['', false],
    [undefined, false],
  ])('accepts %j: %s', async (release, isAccepted) => {
    const outcome = await checkRelease({}, async () => release, undefined).catch(errorCode);
    expect(outcome).toBe(isAccepted ? undefined : 'unimplemented');
  });

  it('names both releases and the step', async () => {
    await expect(checkRelease({}, async () => '0.11.0', undefined)).rejects.toThrow(/0\.11\.0.*upgrade it to 0\.12\.0/);
  });

  it('cancels only the caller whose signal aborts', async () => {
    const [connection, aborter, release] = [{}, new AbortController(), Promise.withResolvers<string>()];
    const canceled = checkRelease(connection, () => release.promise, aborter.signal);
    const other = checkRelease(connection, expect.unreachable, undefined);
    aborter.abort();
    await expect(canceled).rejects.toMatchObject({ code: 'canceled' });
    release.resolve('0.12.0');
    await other;
  });
});

describe('an RPC client', () => {
  const access = (transport: Transport) => new AccessClient(transport, 'http://localhost');
  const streams = (transport: Transport) => new StreamClient({ transport, clock: systemClock } as never);

  describe.each([
    { server: 'reports no release', getTime: async () => ({ message: { release: '' } }) },
    { server: 'lacks GetTime', getTime: () => Promise.reject(new CairnError('unimplemented', 'no method')) },
  ])('of a server that $server', ({ getTime }) => {
    it.each<[string, (transport: Transport) => Promise<unknown>]>([
      ['set with expectedVersion', (to) => new NamedTreeClient(to).set('a', hash, { expectedVersion: 1 })],
      ['a timed prune of a tree', (to) => new NamedTreeClient(to).prune('a', timed).next()],
      ['a timed prune of blocks', (to) => new BlockClient(to).prune(1, timed).next()],
      ['a list of streams by prefix', (to) => streams(to).list({ prefix: 'a' }).next()],
      ['a conditional delete of a stream', (to) => streams(to).remove('a', { ifUnchanged: { changedAt: 5 } })],
      ['a keep rule', (to) => access(to).setNamespace({ namespace: 'a', keep: timed })],
      ['its preview', (to) => access(to).previewNamespace({ namespace: 'a', keep: timed })],
      ['a max age', (to) => access(to).setNamespace({ namespace: 'a', maxAgeSeconds: 60 })],
      ['a log of writes', (to) => access(to).setNamespace({ namespace: 'a', logsWrites: true })],
      ['a stable link', (to) => access(to).createLink({ file: 'a', stableSeconds: 60 })],
      ['an upload link', (to) => access(to).createLink({ uploadFile: 'a', bytesMax: 1 })],
      ['an erasure', (to) => new RetentionClient(to).collect({ erase: true }).next()],
      ['a list of all references', (to) => new RetentionClient(to).explain(hash, { all: true })],
      ['a request for the time of keys', (to) => new RetentionClient(to).cacheKeyTime('http/a')],
      ['a clear with before', (to) => new RetentionClient(to).clearNamespace('http/a', { before: 5 })],
    ])('does not send %s', async (_, call) => {
      const methods: string[] = [];
      const respond = ({ name }: { name: string }) => {
        methods.push(name);
        return name === 'GetTime' ? getTime() : Promise.reject(new Error('the call was sent'));
      };
      await expect(call({ unary: respond, stream: respond } as never)).rejects.toMatchObject(refusal);
      expect(methods).toEqual(['GetTime']);
    });
  });
});

/** A number in `release` is the status of a failure. `changes` gets the last segment of the path of each write. */
async function startFileServer(release: string | number) {
  const state = { release, checksCount: 0, changes: [] as string[] };
  const server = createServer((request, response) => {
    request.resume();
    if (request.url === '/api/v1/openapi.json') {
      state.checksCount++;
      if (typeof state.release === 'number') response.writeHead(state.release).end();
      else response.end(JSON.stringify({ info: { version: state.release } }));
      return;
    }
    if (request.method !== 'GET') state.changes.push(request.url!.split('?')[0]!.split('/').at(-1)!);
    const page = { files: [{ file_name: 'a' }], total: 2, page: 1, page_size: 1 };
    response.end(JSON.stringify({ data: { file_id: id, upload_id: 'u', uploaded_size: 0, ...page } }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { state, addresses: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] };
}

const id = 'f_000000000000';
const ifMatch = '*';

type AnyFileClient = BasicFileClient & Pick<browser.FileClient, 'upload' | 'close'>;

describe.each([
  { where: 'Node', Client: FileClient },
  { where: 'browsers', Client: browser.FileClient },
])('the file client for $where', ({ Client }) => {
  async function start(release: string | number) {
    const { state, addresses } = await startFileServer(release);
    const files: AnyFileClient = new Client({ addresses, retryCount: 0 });
    onTestFinished(() => files.close());
    return { state, files };
  }

  it.each<[string, (files: AnyFileClient) => Promise<unknown>]>([
    ['a conditional upload', (files) => files.upload('a', 'x', { ifMatch })],
    ['a conditional addStored', (files) => files.addStored('a', hash, { ifMatch })],
    ['a conditional rename', (files) => files.rename(id, 'b', { ifMatch })],
    ['a conditional restore', (files) => files.restore(id, 1, { ifMatch })],
    ['a conditional restore of a deleted file', (files) => files.restore('a', undefined, { ifMatch })],
    ['a conditional delete', (files) => files.delete(id, { ifMatch })],
    ['a delete of the only version', (files) => files.delete(id, { version: 1 })],
    ['a delete with expectedVersion', (files) => files.delete(id, { expectedVersion: 1 })],
    ['a timed prune', (files) => files.prune(id, timed).next()],
    ['a listing that the server numbers', (files) => files.listPages().next()],
  ])('refuses %s on an earlier release', async (_, call) => {
    const { state, files } = await start('0.11.0');
    await expect(call(files)).rejects.toMatchObject(refusal);
    expect(state.changes).toEqual([]);
  });

  it('aborts a conditional session in place of completing it', async () => {
    const { state, files } = await start('0.11.0');
    await expect(files.uploadStream('a', 0, [], { ifMatch })).rejects.toMatchObject(refusal);
    expect(state.changes).toEqual(['uploads', 'u']);
  });

  it('asks once for all restricted calls, and not for others', async () => {
    const { state, files } = await start('0.12.0');
    await files.upload('a', 'x');
    await files.delete(id);
    expect(state.checksCount).toBe(0);
    await Promise.all([files.delete(id, { ifMatch }), files.delete(id, { version: 1 })]);
    await files.upload('a', 'x', { ifMatch });
    expect([state.checksCount, state.changes.length]).toEqual([1, 5]);
  });

  it.each([
    ['0.11.0', 'unimplemented'],
    [404, 'unimplemented'],
    [503, 'unavailable'],
    [200, 'unavailable'],
  ])('asks again after the response %s', async (release, code) => {
    const { state, files } = await start(release);
    await expect(files.delete(id, { ifMatch })).rejects.toMatchObject({ code });
    state.release = '0.12.0';
    await files.delete(id, { ifMatch });
    expect(state.changes).toEqual([id]);
  });
});

it('sends no batch with a number of replicas to an earlier release', async () => {
  const { state, addresses } = await startFileServer('0.11.0');
  const files = new FileClient({ addresses });
  onTestFinished(() => files.close());
  await expect(files.uploadBatch([{ name: 'a', content: 'x' }], { copiesMin: 2 })).rejects.toMatchObject(refusal);
  expect(state.changes).toEqual([]);
});
