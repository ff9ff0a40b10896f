// Grants, fallbacks, write-once and public namespaces, quotas, and the audit log, on a running server.

import { mkdir, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { NamespaceSettings } from '../../src/base/names/namespace.js';
import { encodeNode } from '../../src/format/tree/tree-node.js';
import {
  ActionCache,
  ContentAddressableStorage,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { TreeService } from '../../src/gen/cairn/v1/tree_service_pb.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { basic } from '../support/access/accounts.js';
import { remoteDigest } from '../support/access/floods.js';
import { everything, startTeams, type TeamCaller } from '../support/access/teams.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { file, leaf } from '../support/content/trees.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { startTier, testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

async function start(settings: Partial<ServerConfig> = {}, ...namespaces: readonly NamespaceSettings[]) {
  const teams = await startTeams(await testDirectory(), settings);
  onTestFinished(() => teams.close());
  const access = await teams.root.client.access();
  for (const each of namespaces) await access.setNamespace(each);
  const cairn = (caller: TeamCaller, ...args: string[]) =>
    runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: caller.token! } });
  return { ...teams, access, cairn, accounts: await teams.root.client.accounts() };
}

const putFile = (caller: TeamCaller, name: string, content: string | Uint8Array) =>
  caller.http('POST /api/v1/files', formOf({ name, content: Buffer.from(content) }), formHeaders);
const idIn = ({ text }: { readonly text: string }) => /f_\w{16}/.exec(text)![0];
const action = (instanceName: string) => ({ instanceName, actionDigest: { hash: 'a'.repeat(64), sizeBytes: 1n } });

async function setTree(caller: TeamCaller, name: string, content: string) {
  await caller.client.put(Buffer.from(content));
  const { digest } = await caller.client.put(encodeNode(leaf(file('a', content))));
  return caller.rpc(TreeService).setNamedTree({ name, tree: digest.hash });
}

describe('grants', () => {
  it('never give a token more than its account and its creator have, now or later', async () => {
    const { add, as, accounts } = await start({ workers: 1 });
    const ann = await add('ann', [], [{ namespace: 'web', operations: ['read', 'write'] }]);
    const own = await ann.client.accounts();
    const create = (namespace: string, ...operations: string[]) =>
      own.createToken({ grants: [{ namespace, ...(operations.length > 0 && { operations }) }] });
    for (const refused of [['webs'], ['web', 'delete'], ['mobile', 'read']] as const) {
      await expect(create(refused[0], ...refused.slice(1))).rejects.toMatchObject({ code: 'permission_denied' });
    }
    await expect(create('web', 'admin')).rejects.toMatchObject({ code: 'invalid_argument' });
    const inner = as((await create('web/pr')).token);
    const child = as((await (await inner.client.accounts()).createToken({})).token);
    const reading = as((await own.createToken({ operations: ['read'] })).token);
    const writes = (path: string) =>
      Promise.all([ann, inner, child, reading].map((each) => each.status(`PUT /cache/${path}/k`, 'x')));
    expect(await writes('web/pr')).toEqual([200, 200, 200, 403]);
    expect(await writes('web/main')).toEqual([200, 403, 403, 403]);

    await accounts.setGrant('ann', { namespace: 'mobile', operations: everything });
    expect(await writes('mobile')).toEqual([200, 403, 403, 403]);
    await accounts.setGrant('ann', { namespace: 'web', operations: ['read'] });
    expect(await writes('web/pr')).toEqual([403, 403, 403, 403]);
    expect(await child.get('/cache/web/pr/k')).toBe('x');
  });

  it('narrow the old tokens of an account that loses its role', async () => {
    const { add, accounts } = await start();
    const ci = await add('ci', ['writer']);
    await accounts.setGrant('ci', { namespace: 'web', operations: ['read', 'write'] });
    await accounts.setRoles('ci', []);
    expect([await ci.status('PUT /cache/web/k', 'x'), await ci.status('PUT /cache/mobile/k', 'x')]).toEqual([200, 403]);
  });

  it('limit listings, their totals and their folders to the namespaces', async () => {
    const { root, scoped } = await start();
    for (const name of ['a', 'a-b/1', 'a/1', 'a/2', 'b/1', 'c/d/1', 'c/e/1']) await putFile(root, name, name);
    const caller = await scoped({ a: ['read'], 'a/1': ['read'], 'c/d': ['read'], b: ['write'] });
    const listed = async (path: string) => String(await caller.get(path)).match(/(?<=_name":")[^"]*|"total":\d+/g);
    expect(await listed('/api/v1/files?page_size=3')).toEqual(['"total":4', 'a', 'a/1', 'a/2']);
    expect(await listed('/api/v1/files?page_size=3&page=2')).toEqual(['"total":4', 'c/d/1']);
    expect(await listed('/api/v1/files?page_size=2&after=')).toEqual(['a', 'a/1']);
    expect(await listed('/api/v1/files?after=a/1')).toEqual(['a/2', 'c/d/1']);
    expect(await listed('/api/v1/folders')).toEqual(['a', 'a/', 'c/']);
    expect(await listed('/api/v1/folders?prefix=c/')).toEqual(['c/d/']);
  });

  it('keep the versions and pins of a name apart from those of the names below it', async () => {
    const { root, cairn } = await start();
    for (const name of ['web', 'web/site']) {
      await setTree(root, name, name);
      await cairn(root, 'pin', 'add', name, name);
    }
    expect((await root.rpc(TreeService).listTreeVersions({ name: 'web' })).totalCount).toBe(1n);
    await root.rpc(TreeService).deleteNamedTree({ name: 'web' });
    await cairn(root, 'pin', 'rm', 'web');
    expect(await root.get('/trees/@web%2Fsite/a')).toBe('web/site');
    expect((await cairn(root, 'pin')).stdout).toMatch(/^[^\n]*web\/site[^\n]*\n$/);
  });

  it('never include the right to read a public namespace, which must end with its setting', async () => {
    const { root, as, scoped, access } = await start({}, { namespace: 'open', isPublic: true });
    await root.http('PUT /cache/open/k', 'x');
    const parent = await scoped({ web: ['read'] });
    const child = as((await (await parent.client.accounts()).createToken({})).token);
    expect(await child.get('/cache/open/k')).toBe('x');
    await access.setNamespace({ namespace: 'open', isPublic: false });
    expect(await child.get('/cache/open/k')).toBe(403);
  });

  it('work with the commands of a team', async () => {
    const { root, as, cairn } = await start();
    await cairn(root, 'user', 'add', 'ci', '--namespace', 'web', '--no-password');
    const flags = ['--account', 'ci', '--namespace', 'web/a', '--namespace', 'web/b=read,write', '--allow', 'read'];
    const ci = as((await cairn(root, 'token', 'create', ...flags)).stdout.trim());
    expect((await cairn(root, 'token', 'list', '--account', 'ci')).stdout).toContain(' web/a=read;web/b=read,write ');
    expect((await cairn(root, 'token', 'create', ...flags, '--allow', 'write')).stderr).toContain('given before');
    await putFile(root, 'mobile/secret', 'secret');
    const ok = async (...args: string[]) => {
      const { code, stdout, stderr } = await cairn(ci, ...args);
      expect(code, stderr).toBe(0);
      return stdout;
    };
    await ok('sync', 'proto/zako', '--name', 'web/b/protos');
    await ok('checkout', 'web/b/protos', join(await testDirectory(), 'out'));
    expect(await ok('du')).toMatch(/^[^\n]*web\/b\/protos\n[^\n]*total\n$/);
    expect(await ok('status')).toContain('ci: read in web/a; read, write in web/b');
    expect((await cairn(ci, 'sync', 'proto/zako', '--name', 'web/a/protos')).stderr).toContain(
      'it has that only in web/b',
    );
  });
});

it('cairn cache reaches a namespace below the first segment of the http gateway', async () => {
  const { root, cairn } = await start();
  const paths = ['web/pr/7/a', 'web/pr/7/b', 'web/pr/70/a', 'web/main/a'].map((name) => `/cache/${name}`);
  for (const path of paths) await root.http(`PUT ${path}`, 'x');
  expect((await cairn(root, 'cache', 'rm', 'http/web/pr/7', 'a')).code).toBe(0);
  expect((await cairn(root, 'cache', 'ls', 'http/web/pr/7')).stdout).toMatch(/^\S+\t1\tb\n$/);
  expect((await cairn(root, 'cache', 'clear', 'http/web/pr/7', '--yes')).stdout).toBe('deleted 1 key\n');
  expect(await Promise.all(paths.map((path) => root.get(path)))).toEqual([404, 404, 'x', 'x']);
});

describe('a fallback', () => {
  const settings = { namespace: 'web/pr/*', fallback: 'web/main' };
  const paths = [
    (name: string) => `/cache/${name}/a/key`,
    (name: string) => `/v8/artifacts/key?slug=${name}`,
    (name: string) => `/nx/${name}/v1/cache/key`,
  ];

  it('serves what the namespace lacks, if the caller may read it', async () => {
    const { root, scoped, access } = await start({ workers: 1 }, settings);
    const [trusted, blind] = [
      await scoped({ 'web/pr/1': everything, 'web/main': ['read'] }),
      await scoped({ 'web/pr/2': everything }),
    ];
    for (const path of paths) {
      await root.http(`PUT ${path('web/main')}`, 'main');
      expect([await trusted.get(path('web/pr/1')), await blind.get(path('web/pr/2'))]).toEqual(['main', 404]);
      await trusted.http(`PUT ${path('web/pr/1')}`, 'own');
      expect([await trusted.get(path('web/pr/1')), await root.get(path('web/main'))]).toEqual(['own', 'main']);
    }
    await root
      .rpc(ActionCache)
      .updateActionResult({ ...action('web/main'), actionResult: { stdoutRaw: Uint8Array.of(7) } });
    expect(await trusted.rpc(ActionCache).getActionResult(action('web/pr/1'))).toMatchObject({ outputFiles: [] });
    await access.setNamespace({ ...settings, fallback: '' });
    await expect(trusted.rpc(ActionCache).getActionResult(action('web/pr/1'))).rejects.toThrow('not found');
    expect(await access.namespaces()).toEqual([]);
  });

  it('applies through a tier, as do grants, and write-once and public namespaces', async () => {
    const { url, root, as, add, scoped } = await start({}, settings, {
      namespace: 'open',
      isPublic: true,
      isWriteOnce: true,
    });
    const tier = await startTier({ urls: [url], token: (await add('office', ['writer'])).token });
    const pr = as((await scoped({ 'web/pr/1': everything, 'web/main': ['read'], open: ['write'] })).token, tier.url);
    for (const name of ['web/main', 'mobile', 'open'])
      await as(root.token, tier.url).http(`PUT /cache/${name}/key`, name);
    expect([await pr.get('/cache/web/pr/1/key'), await pr.get('/cache/mobile/key')]).toEqual(['web/main', 403]);
    expect([await pr.status('PUT /cache/web/main/key', 'x'), await pr.status('PUT /cache/open/key', 'x')]).toEqual([
      403, 409,
    ]);
    expect([await tier.get('/cache/open/key'), await tier.get('/cache/mobile/key')]).toEqual(['open', 401]);
    const { stdout } = await runCairn(['status'], { server: tier.url, env: { CAIRN_TOKEN: pr.token! } });
    expect(stdout).toContain('read in web/main');
  });
});

describe('a write-once namespace', () => {
  const settings = { namespace: 'releases', isWriteOnce: true };

  it('keeps the first value of a key, also among concurrent writers, and lets only an admin delete it', async () => {
    const { root, add } = await start({ workers: 1 }, settings);
    const writer = await add('ci', ['writer']);
    const statuses = await Promise.all(['a', 'b', 'c'].map((value) => writer.status('PUT /cache/releases/k', value)));
    expect([...statuses].sort()).toEqual([200, 409, 409]);
    const first = 'abc'[statuses.indexOf(200)]!;
    expect([await writer.status('PUT /cache/releases/k', first), await writer.get('/cache/releases/k')]).toEqual([
      200,
      first,
    ]);
    expect([await writer.status('DELETE /cache/releases/k'), await root.status('DELETE /cache/releases/k')]).toEqual([
      403, 204,
    ]);
  });

  it('replaces an action result only if its outputs are gone', async () => {
    const { root } = await start({ workers: 1 }, settings);
    const update = (actionResult: object) =>
      root.rpc(ActionCache).updateActionResult({ ...action('releases'), actionResult });
    await update({ stdoutDigest: { hash: 'b'.repeat(64), sizeBytes: 1n } });
    await update({ stdoutRaw: Uint8Array.of(1) });
    await expect(update({ stdoutRaw: Uint8Array.of(2) })).rejects.toThrow('write-once');
  });

  it('takes no second version of a file or a tree', async () => {
    const { add } = await start({ workers: 1 }, settings);
    const writer = await add('ci', ['writer']);
    const id = idIn(await putFile(writer, 'releases/1.0', 'a'));
    expect((await putFile(writer, 'releases/1.0', 'b')).text).toContain('write-once');
    expect(await writer.status(`POST /api/v1/files/${id}/versions/1/restore`)).toBe(409);
    expect(await writer.status(`DELETE /api/v1/files/${id}`)).toBe(403);
    for (const content of ['a', 'a']) await setTree(writer, 'releases/site', content);
    await expect(setTree(writer, 'releases/site', 'b')).rejects.toThrow('write-once');
  });
});

it('a namespace stops being public with the next request', async () => {
  const { root, as, access } = await start({ workers: 1 }, { namespace: 'open', isPublic: true });
  await root.http('PUT /cache/open/k', 'x');
  await root.http('PUT /files/open/y', 'y');
  const blob = `/blobs/${/\w{64}/.exec((await root.http('POST /blobs', 'y')).text)}`;
  const reads = () => Promise.all(['/cache/open/k', blob].map((path) => as(undefined).get(path)));
  expect(await reads()).toEqual(['x', 'y']);
  await access.setNamespace({ namespace: 'open', isPublic: false });
  expect(await reads()).toEqual([401, 401]);
});

describe('a quota', () => {
  const random = seededRandom(1);

  it('refuses the writes to names beyond it, however many are concurrent, until something is deleted', async () => {
    const { root, scoped, cairn } = await start({ workers: 1 }, { namespace: 'web', quotaBytes: 10_000 });
    const responses = await Promise.all(
      [...'abcdefgh'].map((name) => putFile(root, `web/${name}`, random.bytes(3000))),
    );
    const stored = responses.filter(({ status }) => status === 200);
    expect(stored).toHaveLength(3);
    const more = 'x'.repeat(1001);
    const refusals = [
      await root.http('PUT /streams/web/live', more),
      await root.http(
        'POST /lfs/web/art/objects/batch',
        {
          operation: 'upload',
          objects: [{ oid: 'a'.repeat(64), size: 1001 }],
        },
        { 'content-type': 'application/vnd.git-lfs+json' },
      ),
      await root.http('POST /api/v1/uploads', { file_name: 'web/large', file_size: 1001 }),
      await root.http(
        'PUT /lfs/web/art/objects/' +
          Buffer.from(await crypto.subtle.digest('SHA-256', Buffer.from(more))).toString('hex'),
        more,
      ),
    ];
    for (const { text } of refusals) expect(text).toContain('of its quota');
    await expect(setTree(root, 'web/site', more)).rejects.toThrow('of its quota');
    expect((await putFile(root, 'webs/a', more)).status).toBe(200);

    await root.http(`DELETE /api/v1/files/${idIn(stored[0]!)}`);
    await expect.poll(() => setTree(root, 'web/site', more).then(Boolean, String)).toBe(true);
    await expect.poll(async () => (await cairn(root, 'namespace', '--json')).stdout).toContain('"namedBytes":7024');
    const [inside, outside] = [await scoped({ 'web/a': ['read'] }), await scoped({ mobile: ['read'] })];
    expect(await (await inside.client.access()).namespaces()).toEqual([
      expect.not.objectContaining({ namedBytes: 7024 }),
    ]);
    expect(await (await outside.client.access()).namespaces()).toEqual([]);
  });

  it('of an inner namespace gives its own reason, and stops a stream at its limit', async () => {
    const { root, access } = await start({ workers: 1 }, { namespace: 'web/art', quotaBytes: 10_000 });
    expect((await putFile(root, 'web/art/a', random.bytes(10_001))).text).toContain('of its quota');
    await root.http('PUT /streams/web/art/live', random.bytes(2 ** 20)).catch(() => {});
    expect((await access.namespaces())[0]!.namedBytes).toBeLessThanOrEqual(10_000);
  });

  it('deletes the oldest cache keys of its own namespace', async () => {
    const { root, access, scoped, runTasks } = await start({}, { namespace: 'web', quotaBytes: 10_000 });
    await root.http('PUT /cache/mobile/old', random.bytes(1000));
    const present = async () => {
      const statuses = await Promise.all([0, 1, 2, 3].map((key) => root.status(`HEAD /cache/web/${key}`)));
      return statuses.flatMap((status, key) => (status === 200 ? key : []));
    };
    for (const key of [0, 1, 2, 3]) {
      await root.http(`PUT /cache/web/${key}`, random.bytes(3000));
      // Keys are ordered by their time in milliseconds.
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    // A lookup would count as a use.
    await runTasks();
    expect((await access.namespaces())[0]!.evicted?.keys).toBe(1);
    expect(await present()).toEqual([1, 2, 3]);
    await root.http('PUT /cache/web/huge', random.bytes(20_000));
    await runTasks();
    expect(await root.status('HEAD /cache/web/huge')).toBe(404);
    expect([await present(), await root.status('HEAD /cache/mobile/old')]).toEqual([[1, 2, 3], 200]);
    expect((await access.namespaces())[0]!.evicted).toEqual({ keys: 2, ageSeconds: expect.any(Number) });
    const inner = await (await scoped({ 'web/pr': ['read'] })).client.access();
    expect((await inner.namespaces()).map(({ evicted }) => evicted)).toEqual([undefined]);
  });

  it.each([
    { name: 'a store', settings: {} },
    { name: 'a cache', settings: { cache: { bytesMax: 2 ** 26, keepSeconds: 3600 } } },
  ])('keeps the oldest key of $name while that is being read', async ({ settings }) => {
    const { root, access, runTasks } = await start(settings);
    for (const key of ['read', 'unread']) await root.http(`PUT /cache/web/${key}`, random.bytes(3000));
    // Uses are ordered by the server's count of seconds.
    await runTasks(3);
    await root.http('GET /cache/web/read');
    await access.setNamespace({ namespace: 'web', quotaBytes: 5000 });
    await runTasks();
    expect((await access.namespaces())[0]!.evicted?.keys).toBe(1);
    expect([await root.status('GET /cache/web/read'), await root.status('GET /cache/web/unread')]).toEqual([200, 404]);
  });

  it.each([
    { store: 'a cache', settings: { cache: { bytesMax: 2 ** 26, keepSeconds: 1 } }, keysCount: 8 },
    { store: 'another store', settings: {}, keysCount: 2 },
  ])('keeps $keysCount compressible values of 10 in $store', async ({ settings, keysCount }) => {
    const { root, access, runTasks } = await start(settings);
    for (let key = 0; key < 10; key++) await root.http(`PUT /cache/web/${key}`, compressibleBytes(random, 400_000));
    await access.setNamespace({ namespace: 'web', quotaBytes: 950_000 });
    await runTasks();
    expect((await access.namespaces())[0]!.evicted?.keys).toBeDefined();
    expect((await access.namespaces())[0]!.evicted?.keys).toBe(10 - keysCount);
  });

  it('counts a chunk once in a cache, however many of its values have it', async () => {
    const { root, access, runTasks } = await start({ cache: { bytesMax: 2 ** 26, keepSeconds: 1 } });
    const [shared, own] = [random.bytes(600_000), [random.bytes(300_000), random.bytes(300_000)]];
    for (const chunk of [shared, ...own]) await root.http(`PUT /cas/${remoteDigest(chunk).hash}`, chunk);
    for (const chunk of own) {
      const digest = remoteDigest(Buffer.concat([shared, chunk]));
      await root
        .rpc(ContentAddressableStorage)
        .spliceBlob({ blobDigest: digest, chunkDigests: [shared, chunk].map(remoteDigest) });
      const actionResult = { outputFiles: [{ path: 'out', digest }] };
      await root.rpc(ActionCache).updateActionResult({ instanceName: 'web', actionDigest: digest, actionResult });
    }
    await access.setNamespace({ namespace: 'web', quotaBytes: 2 ** 22 });
    await runTasks();
    expect((await access.namespaces())[0]!.cacheBytes).toBeGreaterThanOrEqual(1_200_000);
    expect((await access.namespaces())[0]!.cacheBytes).toBeLessThan(1_201_000);
  });

  it('reserves its blobs in a cache that another team floods', async () => {
    const cache = { bytesMax: 8 * 2 ** 20, keepSeconds: 1, whenFull: 'evict' } as const;
    const { root, access } = await start({ cache });
    for (const name of ['web', 'unreserved']) await root.http(`PUT /cache/${name}/k`, random.bytes(300_000));
    await access.setNamespace({ namespace: 'web', quotaBytes: 2 ** 20 });
    const blobsCount = async () => {
      await root.http(`PUT /cache/flood/${random.between(0, 2 ** 30)}`, random.bytes(400_000));
      return (await (await root.client.retention()).namespaces()).namespaces.map(({ name }) => name).sort();
    };
    await expect.poll(blobsCount, { interval: 20 }).not.toContain('http/unreserved');
    for (let more = 0; more < 30; more++) await blobsCount();
    expect(await root.status('GET /cache/web/k')).toBe(200);
  });
});

it('the audit log names the caller and the target, and has no secret', async () => {
  const auditLog = join(await testDirectory(), 'audit.log');
  const { root, as, accounts, access } = await start({ auditLog, workers: 1 });
  await accounts.addAccount({
    name: 'ann',
    roles: [],
    grants: [{ namespace: 'web', operations: everything }],
    password: 'first secret',
  });
  const { token } = await accounts.createToken({ account: 'ann', label: 'a\nb\u202e' });
  const ann = as(token);
  for (const [name, password] of [
    ['ann', 'first secret'],
    ['ann', 'second secret'],
    ['third-secret', 'x'],
  ] as const) {
    await as(undefined).http('GET /api/v1/files', undefined, { authorization: basic(name, password) });
  }
  const id = idIn(await putFile(ann, 'web/a', 'a'));
  const { url } = await access.createLink({ file: id }, 60);
  await ann.http(`DELETE /api/v1/files/${id}`);
  await ann.http(`DELETE /blobs/${'a'.repeat(64)}`);
  await ann
    .rpc(ActionCache)
    .updateActionResult({ ...action('mobile'), actionResult: {} })
    .catch(() => {});
  await as(undefined).http(`PUT ${new URL(url).pathname}`, 'x');
  await root.http('PUT /cache/web/k', 'x');
  await (await root.client.retention()).clearNamespace('http/web');
  await access.setNamespace({ namespace: 'web', isWriteOnce: true });
  for (const value of ['first', 'second']) await ann.http('PUT /cache/web/once', value);

  const read = () => readFile(auditLog, 'utf8');
  const entries = async () =>
    (await read())
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
  const expected = [
    {
      event: 'account',
      account: 'root',
      method: 'cairn.v1.AccountService/CreateUser',
      username: 'ann',
      address: '127.0.0.1',
    },
    { event: 'account', account: 'root', token: expect.objectContaining({ label: 'a\nb\u202e' }) },
    { event: 'login', account: 'ann', outcome: 'ok' },
    { event: 'login', account: 'ann', outcome: 'unauthenticated' },
    { event: 'link', account: 'root', file: { name: id } },
    { event: 'delete', account: 'ann', name: 'web/a', outcome: 'ok' },
    { event: 'refused', account: 'ann', method: 'DELETE /blobs/{hash}' },
    { event: 'refused', account: 'ann', reason: expect.stringContaining('"mobile"') },
    { event: 'refused', account: 'ann', path: '/cache/web/once', outcome: 'already_exists' },
    { event: 'refused', path: '/links/TOKEN/a' },
    { event: 'delete', account: 'root', namespace: 'http/web' },
  ];
  await expect.poll(entries).toEqual(expect.arrayContaining(expected.map((entry) => expect.objectContaining(entry))));
  expect(await read()).not.toMatch(/secret|eyJ|\u202e/);
});

it('status reports an audit log that cannot be written, until it can', async () => {
  const directory = join(await testDirectory(), 'logs');
  await mkdir(directory);
  const { root, as, cairn } = await start({ auditLog: join(directory, 'audit.log') });
  const statusAfterRefusal = async () => {
    await as(undefined).get('/api/v1/files');
    return (await cairn(root, 'status', '--json')).stdout;
  };
  await rename(directory, `${directory}.old`);
  await expect.poll(statusAfterRefusal).toContain('audit_log_fails');
  await mkdir(directory);
  await expect.poll(statusAfterRefusal).not.toContain('audit_log_fails');
});
