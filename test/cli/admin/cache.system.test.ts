import { createHash } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary, toJsonString } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import {
  ActionResultSchema,
  GetActionResultRequestSchema,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { password } from '../../support/access/accounts.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { serve } from '../../support/servers/served.js';
import { directoryWithAccounts, startTestServer } from '../../support/servers/tiers.js';
import { withDirectory } from '../../support/stores/local-store.js';

const sha256 = (bytes: string) => createHash('sha256').update(bytes).digest('hex');

function clientOf(url: string) {
  const run = (...args: string[]) => runCairn(args, { server: url });
  return {
    url,
    run,
    async ok(...args: string[]) {
      const { code, stdout, stderr } = await run(...args);
      expect(code, stderr).toBe(0);
      return stdout;
    },
    async put(path: string, body: string | Uint8Array) {
      expect((await fetch(`${url}/${path}`, { method: 'PUT', body })).ok).toBe(true);
    },
    get: async (path: string) => (await fetch(`${url}/${path}`)).status,
    metrics: async () => (await fetch(`${url}/metrics`)).text(),
  };
}

type Settings = Partial<ServerConfig>;
type Objects = Map<string, Uint8Array>;

async function withServer(settings: Settings, body: (cache: ReturnType<typeof clientOf>) => Promise<void>) {
  const cache = { bytesMax: 2 ** 30, keepSeconds: 60 };
  const { server, url } = await serve(undefined, { gateways: ['http', 'bazel', 'lfs'], cache, ...settings });
  await body(clientOf(url)).finally(() => server.close());
}

describe.each([
  { name: 'a disk', backend: (_: Objects): Settings => ({}) },
  {
    name: 'a bucket',
    backend: (objects: Objects): Settings => ({
      bucket: { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore(objects) },
    }),
  },
])('on $name', ({ backend }) => {
  it('shows the keys, bytes and hit rate of each namespace, with the outputs of actions', () =>
    withDirectory((data) =>
      withServer({ ...backend(new Map()), data, compressionAtRest: false }, async ({ url, ok, put, get, metrics }) => {
        const output = 'o'.repeat(5000);
        const digest = { hash: sha256(output), sizeBytes: 5000 };
        const outputFiles = ['a', 'b'].map((path) => ({ path, digest: { ...digest, sizeBytes: 5000n } }));
        const result = toBinary(ActionResultSchema, create(ActionResultSchema, { outputFiles }));
        await put(`cache/web/cas/${digest.hash}`, output);
        await put(`cache/web/ac/${sha256('action')}`, result);
        const actionResult = { outputFiles: ['a', 'b'].map((path) => ({ path, digest })) };
        const updated = await fetch(`${url}/build.bazel.remote.execution.v2.ActionCache/UpdateActionResult`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ instanceName: 'main', actionDigest: digest, actionResult }),
        });
        expect(updated.status).toBe(200);
        for (const key of ['a', 'b']) await put(`cache/gradle/${key}`, 'x'.repeat(100));
        for (const key of ['a', 'a', 'b', 'none']) await get(`cache/gradle/${key}`);

        const bytes = 5000 + result.length;
        expect(await ok('cache')).toBe(
          '1\t5.0 KiB\t-\tbazel/main\n1\t5.0 KiB\t-\tbazel/web\n2\t100 B\t75%\thttp/gradle\n',
        );
        const lines = async (...args: string[]) =>
          (await ok(...args, '--json'))
            .trim()
            .split('\n')
            .map((line) => JSON.parse(line));
        expect(await lines('cache', 'ls')).toContainEqual({
          namespace: 'http/gradle',
          keys: 2,
          bytes: 100,
          hits: 3,
          misses: 1,
        });
        expect((await lines('cache', 'ls', 'http/gradle')).map(({ key }) => key).sort()).toEqual(['a', 'b']);
        expect(await lines('du')).toEqual([
          { kind: 'cache', name: 'bazel/main', bytes, aloneBytes: 0 },
          { kind: 'cache', name: 'bazel/web', bytes, aloneBytes: 0 },
          { kind: 'cache', name: 'http/gradle', bytes: 100, aloneBytes: 100 },
          { kind: 'total', bytes: bytes + 100, aloneBytes: 100 },
          { kind: 'store', bytes: bytes + 100, storedBytes: bytes + 100 },
        ]);
        expect(await metrics()).toContain(`cairn_namespace_bytes{namespace="bazel/main"} ${bytes}\n`);
      }),
    ));

  it('clears one namespace only with --yes, for good, and deletes single keys', () =>
    withDirectory(async (directory) => {
      const objects: Objects = new Map();
      const settings = () => ({ ...backend(objects), data: join(directory, 'data') });
      const [object, backup] = [`lfs/bad/objects/${sha256('object')}`, join(directory, 'backup')];
      const keys = Array.from({ length: 600 }, (_, index) => `cache/bad/${index}`);
      await withServer(settings(), async ({ run, ok, put, get }) => {
        for (let at = 0; at < keys.length; at += 50)
          await Promise.all(keys.slice(at, at + 50).map((key) => put(key, 'poison')));
        for (const path of ['cache/bad2/0', 'cache/bad2/1']) await put(path, 'poison');
        await put(object, 'object');
        expect(await run('cache', 'clear', 'http/bad')).toMatchObject({
          stderr: expect.stringMatching(/600 keys.*--yes/),
        });
        expect((await run('cache', 'clear', 'http/typo', '--yes')).code).not.toBe(0);
        expect(await get(keys[0]!)).toBe(200);
        expect(await ok('cache', 'clear', 'http/bad', '--yes')).toBe('deleted 600 keys\n');
        expect(await get(keys[0]!)).toBe(404);
        await put(keys[1]!, 'good');
        await ok('cache', 'rm', 'http/bad2', '1');
        expect((await run('cache', 'rm', 'http/bad2', '1')).code).not.toBe(0);
        await ok('backup', backup);
      });
      const check = async ({ ok, get }: ReturnType<typeof clientOf>) => {
        const paths = [keys[0]!, keys[1]!, 'cache/bad2/0', 'cache/bad2/1', object];
        expect(await Promise.all(paths.map(get))).toEqual([404, 200, 200, 404, 200]);
        expect(await ok('cache', 'ls', 'http/bad')).toMatch(/^[^\n]*\t4\t1\n$/);
      };
      await withServer(settings(), check);
      const data = join(directory, 'restored');
      expect(await runCairn(['restore', backup, '--data', data])).toMatchObject({ code: 0 });
      await withServer({ data }, check);
    }));
});

it('measures the namespaces for the metrics unasked, and keeps labels for those with hits', () =>
  withDirectory((data) =>
    // Each thread has its own labels, so the counts hold for one thread.
    withServer({ data, workers: 0 }, async ({ put, get, metrics }) => {
      for (let index = 0; index < 300; index++) await get(`cache/unknown${index}/key`);
      await put('cache/real/key', 'value');
      await get('cache/real/key');
      await get('cache/real/other');
      await expect.poll(metrics).toContain('cairn_namespace_keys{namespace="http/real"} 1\n');
      expect(await metrics()).toContain('cairn_key_lookups_total{namespace="http/real",outcome="hit"} 1\n');
      expect(await metrics()).toContain('cairn_key_lookups_total{namespace="http/real",outcome="miss"} 1\n');
      expect(await metrics()).toContain('cairn_key_lookups_total{namespace="others",outcome="miss"} 236\n');
    }),
  ));

it('lets readers measure, writers delete a key, and only admins list or clear keys', () =>
  withDirectory((data) =>
    withServer({ data }, async ({ url, put }) => {
      for (const key of ['a', 'b']) await put(`cache/n/${key}`, key);
      const open = connect(url);
      await (await open.accounts()).addAccount({ name: 'root', roles: ['admin'], password });
      open.close();
      const root = connect(url, { user: 'root', password });
      const accounts = await root.accounts();
      const commands = [['ls'], ['rm', 'http/n', 'a'], ['ls', 'http/n'], ['clear', 'http/n', '--yes']];
      const allowed = async (operations: ('read' | 'delete')[]) => {
        const { token } = await accounts.createToken({ operations });
        const runs = commands.map((args) => runCairn(['cache', ...args, '--token', token], { server: url }));
        return (await Promise.all(runs)).map(({ stderr }) => !stderr.includes('permission'));
      };
      expect(await allowed(['read'])).toEqual([true, false, false, false]);
      expect(await allowed(['read', 'delete'])).toEqual([true, true, false, false]);
      const retention = await root.retention();
      await expect(retention.clearNamespace('')).rejects.toMatchObject({ code: 'invalid_argument' });
      expect(await retention.clearNamespace('http/n')).toBe(1);
      root.close();
    }),
  ));

it('resets the gauges of a namespace that it clears, also where nothing measures unasked', () =>
  withDirectory((data) => {
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore() };
    return withServer({ data, bucket }, async ({ put, ok, metrics }) => {
      for (const namespace of ['a', 'b']) await put(`cache/${namespace}/key`, 'value');
      await ok('cache', 'ls');
      await ok('cache', 'clear', 'http/a', '--yes');
      expect(await metrics()).toContain('cairn_namespace_bytes{namespace="http/a"} 0\n');
      expect(await metrics()).toContain('cairn_namespace_bytes{namespace="http/b"} 5\n');
    });
  }));

it("names Bazel's results before it clears them, and knows the default instance as _bazel", () =>
  withDirectory((data) =>
    withServer({ data }, async ({ run, ok, put }) => {
      for (const folder of ['ac', 'web/pr/ac', 'cache/web']) await put(`${folder}/${sha256('action')}`, 'value');
      expect((await run('cache', 'clear', 'http/web')).stderr).toContain(
        '2 keys of "http/web", including 1 result that Bazel',
      );
      expect(await ok('cache', 'clear', '_bazel', '--yes')).toBe('deleted 1 key\n');
    }),
  ));

it('explains and deletes keys as the tools print them, and audits a removal that finds nothing', () =>
  withDirectory(async (directory) => {
    const auditLog = join(directory, 'audit.log');
    await withServer({ data: join(directory, 'data'), auditLog }, async ({ run, ok, put, get }) => {
      const [hex, ccacheHex] = [sha256('action'), '7e1808443214c74254b635cf84653a56d7c675be'];
      const ccache = '7e1811234567892abcdefghijklmnopqq';
      const printed = [
        [`main/ac/${hex}`, 'bazel/main', `${hex}/142`],
        [`cache/web/pr/7/ac/${hex}`, 'http/web/pr/7', hex],
        [`cache/web/pr/7/7e/${ccache.slice(2)}`, 'http/web/pr/7', ccache],
        [`cache/web/ac/${ccacheHex}${ccacheHex.slice(0, 24)}`, 'http/web', ccacheHex],
        [`cache/sccache/${hex[0]}/${hex[1]}/${hex[2]}/${hex}`, 'http/sccache', hex],
      ] as const;
      for (const [path, namespace, key] of printed) {
        await put(path, 'value');
        expect(await ok('cache', 'why', namespace, key)).toMatch(/^lookup +hit\nsize +5 B\nwritten .*\nlast use /m);
        await ok('cache', 'rm', namespace, key);
        expect(await get(path)).toBe(404);
        expect(JSON.parse(await ok('cache', 'why', namespace, key, '--json'))).toMatchObject({ missCause: 'deleted' });
      }
      expect(await ok('cache', 'stats')).toMatch(/^ +0 +1 +0% +0% +0% +100% +0% +0% +0 {2}bazel\/main$/m);
      expect(await ok('cache', 'ls')).toMatch(/^0\t0 B\t0%\tbazel\/main$.*^0\t5 B\t-\t\(no key\)$/ms);
      expect(await ok('du')).toMatch(/^5 B\t5 B\tkeyless\t/m);
      expect((await run('cache', 'why', 'web/main', hex)).stderr).toContain('must start with its gateway');
      expect((await run('cache', 'rm', 'http/web', 'absent')).code).not.toBe(0);
    });
    const outcomes = (await readFile(auditLog, 'utf8'))
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).outcome);
    expect(outcomes).toEqual(['ok', 'ok', 'ok', 'ok', 'ok', 'not_found']);
  }));

it('names the limit that has refused an upload, and says what else a miss may mean', async () => {
  const { data, root } = await directoryWithAccounts();
  const cache = { bytesMax: 2 ** 30, keepSeconds: 60, blobBytesMax: 2 ** 19 };
  const first = await startTestServer({ data, cache, gateways: ['http'] });
  await first.put('/cache/web/main/stored', 'value', root);
  await first.server.close();
  await rm(join(data, 'evicted-keys'), { force: true });
  const server = await startTestServer({ data, cache, gateways: ['http'] });
  await (await server.client(root).access()).setNamespace({ namespace: 'web/pr/*', quotaBytes: 2 ** 18 });
  for (const [path, size] of Object.entries({ 'pr/7/large': 400_000, 'main/huge': 600_000 })) {
    expect(await server.status(`/cache/web/${path}`, { method: 'PUT', body: 'a'.repeat(size), token: root })).toBe(413);
  }
  for (const path of ['pr/7/large', 'main/huge', 'main/new', 'main/stored'])
    await server.get(`/cache/web/${path}`, root);
  const run = (token: string, ...args: string[]) => clientOf(server.url).run('cache', ...args, '--token', token);

  expect((await run(root, 'why', 'http/web/pr/7', 'large')).stdout).toMatch(
    /^lookup +miss, refused by a quota.*\nlimit +the quota of web\/pr\/\*, now 256.0 KiB\nrefused +\d/m,
  );
  expect((await run(root, 'why', 'http/web/main', 'huge')).stdout).toMatch(/^limit .*--max-blob-size, now 512.0 KiB$/m);
  expect((await run(root, 'why', 'http/web', 'stored')).stderr).toContain('the whole path after /cache/');
  const { stdout, stderr } = await run(root, 'stats');
  expect(stdout).toMatch(/QUOTA +REFUSED +DELETED.*\n +1 +3 +0% +33% +33% +0% +0% +33% +0 {2}http\/web$/m);
  expect(stderr).toMatch(/UNKNOWN: .* after a crash/);

  const grants = [{ namespace: 'web/main', operations: ['read' as const] }];
  const { token } = await (await server.client(root).accounts()).createToken({ grants });
  expect(await run(token, 'stats', '--json')).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('http/web is left out'),
  });
});

it('names the inner namespaces that a clear leaves alone', () =>
  withDirectory((data) =>
    withServer({ data }, async ({ run, put }) => {
      await put(`web/main/ac/${sha256('action')}`, 'value');
      const inner = 'its inner namespace "bazel/web/main"';
      expect((await run('cache', 'clear', 'bazel/web', '--yes')).stderr).toContain(`has no keys, unlike ${inner}`);
      await put(`web/ac/${sha256('action')}`, 'value');
      expect((await run('cache', 'clear', 'bazel/web')).stderr).toContain(`and none of ${inner}`);
    }),
  ));

it("has the namespace, the key and the cause of a miss in the call's log line", () =>
  withDirectory(async (data) => {
    const flags = ['--data', data, '--cache', '10MiB', '--workers', '1', '--log-level', 'debug'];
    const server = await startCairnServer(flags, { ownProcess: true });
    const { url, run, put, get } = clientOf(server.url);
    try {
      const hex = sha256('action');
      await put(`main/ac/${hex}`, 'value');
      await run('cache', 'rm', 'bazel/main', hex);
      await get('cache/web/absent');
      // Binary requests take the RPC fast path, and JSON the general handler.
      const request = create(GetActionResultRequestSchema, { instanceName: 'main', actionDigest: { hash: hex } });
      const bodies = {
        proto: toBinary(GetActionResultRequestSchema, request),
        json: toJsonString(GetActionResultRequestSchema, request),
      };
      for (const [type, body] of Object.entries(bodies)) {
        const path = 'build.bazel.remote.execution.v2.ActionCache/GetActionResult';
        await fetch(`${url}/${path}`, { method: 'POST', headers: { 'content-type': `application/${type}` }, body });
      }
      const misses = () =>
        [...(server.stdout() + server.stderr()).matchAll(/"miss":(\{.*?\})/g)].map(([, miss]) => JSON.parse(miss!));
      const result = { namespace: 'bazel/main', key: `ac/${hex}`, cause: 'deleted' };
      await expect
        .poll(misses)
        .toEqual([{ namespace: 'http/web', key: 'absent', cause: 'never_stored' }, result, result]);
    } finally {
      await server.stop();
    }
  }));
