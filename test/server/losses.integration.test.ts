// What an operator sees and does when a server has lost its accounts or records of its log.
// `test/fault/every-entry.nightly.system.test.ts` tries every file.

import { hash } from 'node:crypto';
import { readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { readLogProgress } from '../../src/store/cas/log-progress.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { silentUrl } from '../support/network/silent-address.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const input = 'correct horse\n';
const refused = { code: 'failed_precondition' };

async function serving<T>(settings: Partial<ServerConfig>, work: (server: string) => Promise<T>): Promise<T> {
  const { server, url } = await serve(undefined, settings);
  return work(url).finally(() => server.close());
}

async function upload(server: string, body: Uint8Array | string = 'x', headers = {}): Promise<number> {
  const response = await fetch(`${server}/blobs`, { method: 'POST', body, headers });
  await response.arrayBuffer();
  return response.status;
}

const addAdmin = async (server?: string, ...flags: string[]) =>
  (await runCairn(['user', 'add', 'root', '--role', 'admin', ...flags], { server, input })).code;

describe('a store that had accounts', () => {
  it('does not start without them, and is unharmed when they are back', () =>
    withDirectory(async (root) => {
      const data = join(root, 'data');
      expect(await serving({ data }, addAdmin)).toBe(0);
      await rename(join(data, 'meta'), join(root, 'meta'));
      await expect(serve(undefined, { data, insecure: true })).rejects.toMatchObject(refused);
      expect(await readdir(data)).not.toContain('meta');
      await rename(join(root, 'meta'), join(data, 'meta'));
      expect(await serving({ data }, upload)).toBe(401);
    }));

  it('starts with a new admin, and opens only when an operator removes the last account', () =>
    withDirectory(async (data) => {
      expect(await addAdmin(undefined, '--data', data)).toBe(0);
      await rm(join(data, 'meta'), { recursive: true });
      await expect(serve(undefined, { data })).rejects.toMatchObject(refused);
      expect(await addAdmin(undefined, '--data', data)).toBe(0);
      expect(await serving({ data }, upload)).toBe(401);
      expect(await runCairn(['user', 'remove', 'root', '--data', data])).toMatchObject({ code: 0 });
      expect([await serving({ data }, upload), await serving({ data }, upload)]).toEqual([201, 200]);
    }));

  it('is marked in its bucket', () =>
    withDirectory(async (data) => {
      const { objects } = new MemoryObjectStore();
      const onBucket = () => ({
        data,
        bucket: { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore(objects) },
      });
      await serving(onBucket(), async (server) => {
        await addAdmin(server);
        await expect.poll(() => objects.has('has-accounts')).toBe(true);
      });
      const mark = objects.get('has-accounts')!;
      await runCairn(['user', 'remove', 'root', '--data', data]);
      expect(await serving(onBucket(), upload)).toBe(201);
      objects.set('has-accounts', mark);
      await expect(serve(undefined, onBucket())).rejects.toMatchObject(refused);
      expect(await serving({ ...onBucket(), requireAccounts: true }, upload)).toBe(401);
    }));
});

it('with an OIDC issuer and no account, serves only the creation of the first', () =>
  withDirectory((data) => {
    const issuers = [{ url: silentUrl, audience: 'cairn', rules: [], tokenSeconds: 60 }];
    return serving({ data, issuers, workers: 1 }, async (server) => {
      expect([await upload(server), await upload(server, 'x', { authorization: 'Bearer any' })]).toEqual([401, 401]);
      expect((await runCairn(['ls'], { server })).stderr).toContain('user add NAME --role admin');
      expect(await addAdmin(server)).toBe(0);
      expect((await runCairn(['user', 'add', 'second', '--role', 'admin'], { server, input })).code).not.toBe(0);
      expect(await upload(server, 'x', { authorization: `Basic ${btoa('root:correct horse')}` })).toBe(201);
    });
  }));

it('recovers a chunked blob from its claim and a small one from a backup, and prunes only once the loss is accepted', () =>
  withDirectory(async (root) => {
    const [data, repository] = [join(root, 'data'), join(root, 'repository')];
    const blobs = [seededRandom(1).bytes(2_200_000), seededRandom(2).bytes(100)];
    const hashes = blobs.map((bytes) => digestBlob(bytes).hash);
    await serving({ data }, async (server) => {
      for (const bytes of blobs) await upload(server, bytes);
      for (const args of [['gc'], ['backup', repository]]) expect((await runCairn(args, { server })).code).toBe(0);
    });
    const path = join(data, 'log/0000000000000001.log');
    const log = await readFile(path);
    for (const hash of hashes) log[log.lastIndexOf(hash)]! ^= 1;
    await writeFile(path, log);
    await rm(join(data, 'index'), { recursive: true });

    await serving({ data }, async (server) => {
      const cairn = (...args: string[]) => runCairn(args, { server });
      const read = (index: number) =>
        cairn('get', formatHash(hashes[index]!)).then(({ bytes }) => new Uint8Array(bytes));
      const backupsCount = async () => {
        await cairn('backup', repository, '--keep-last', '1');
        return (await cairn('backup', repository, '--list')).stdout.trim().split('\n').length;
      };
      expect((await cairn('status', '--json')).stdout).toContain('log_lost');
      expect([await read(0), await read(1)]).toEqual([blobs[0], new Uint8Array()]);
      expect((await cairn('gc', '--trust-metadata')).code).toBe(1);
      expect(await backupsCount()).toBe(2);

      await runCairn(['file', 'put', '-', '--name', 'newer'], { server, input: 'x' });
      expect(await cairn('restore', repository, '--missing', '--at', '1')).toMatchObject({ code: 0 });
      expect(await cairn('gc', '--accept-loss')).toMatchObject({ code: 0 });
      expect([await read(0), await read(1)]).toEqual(blobs);
      expect((await cairn('file', 'get', 'newer')).stdout).toBe('x');
      expect([await backupsCount(), (await cairn('status')).code]).toEqual([1, 0]);
    });
    expect(await runCairn(['fsck', '--data', data])).toMatchObject({ code: 0 });
  }));

it('notices the loss of records that the index had not reached before a crash', () =>
  withDirectory(async (data) => {
    const crashing = await startCairnServer(['--data', data]);
    await upload(crashing.url);
    await expect.poll(() => readLogProgress(data)).toBeDefined();
    await crashing.stop('SIGKILL');
    await truncate(join(data, 'log/0000000000000001.log'), 4100);
    const { stdout } = await serving({ data }, (server) => runCairn(['status', '--json'], { server }));
    expect(stdout).toContain('log_lost');
  }));

it('reports a git-lfs object whose blob is gone as lost, not as absent', () =>
  withDirectory((data) =>
    serving({ data, gateways: ['lfs'] }, async (server) => {
      const [objects, oid] = [`${server}/lfs/art/objects`, hash('sha256', 'x')];
      await fetch(`${objects}/${oid}`, { method: 'PUT', body: 'x' });
      await runCairn(['rm', '--force', formatHash(digestBlob(Buffer.from('x')).hash)], { server });
      const type = 'application/vnd.git-lfs+json';
      const body = JSON.stringify({ operation: 'download', objects: [{ oid, size: 1 }] });
      const batch = await fetch(`${objects}/batch`, {
        method: 'POST',
        body,
        headers: { accept: type, 'content-type': type },
      });
      expect(await batch.json()).toMatchObject({ objects: [{ actions: { download: {} } }] });
      const response = await fetch(`${objects}/${oid}`);
      expect([response.status, response.headers.get('cairn-error-reason')]).toEqual([500, 'content_lost']);
    }),
  ));
