// One action cache for gRPC, bazel-remote's paths and `/cache`.

import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Code, type ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { NamespaceSettings } from '../../../../src/base/names/namespace.js';
import {
  ActionCache,
  ActionResultSchema,
  Capabilities,
  DigestFunction_Value,
} from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { TierService } from '../../../../src/gen/cairn/v1/tier_service_pb.js';
import { encodeCacheKey, recordKeyOf } from '../../../../src/names/cache-key/cache-key.js';
import { startTeams, type TeamCaller, type Teams } from '../../../support/access/teams.js';
import { startCuttingProxy } from '../../../support/network/cutting-proxy.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { startTier } from '../../../support/servers/tiers.js';

const data = suiteDirectory('bazel-routes');
let teams: Teams;
beforeAll(async () => {
  teams = await startTeams(data);
});
afterAll(() => teams.close());

const protocols = ['grpc', 'root', 'cache'] as const;
type Protocol = (typeof protocols)[number];
const anyHash = () => randomBytes(32).toString('hex');
const resultOf = (mark: number) => ({ stderrRaw: Uint8Array.of(mark) });
const encoded = (mark: number) => toBinary(ActionResultSchema, create(ActionResultSchema, resultOf(mark)));
const configure = async (settings: NamespaceSettings) => (await teams.root.client.access()).setNamespace(settings);
const statuses: Partial<Record<Code, number>> = {
  [Code.NotFound]: 404,
  [Code.AlreadyExists]: 409,
  [Code.Unauthenticated]: 401,
  [Code.PermissionDenied]: 403,
};
const statusOf = (error: ConnectError) => statuses[error.code] ?? Promise.reject(error);

/** Results differ by a mark of one byte. A failure resolves to its HTTP status. */
function actionIn(instanceName: string, hex = anyHash()) {
  const request = { instanceName, actionDigest: { hash: hex, sizeBytes: 7n } };
  const paths = { root: join('/', instanceName, 'ac', hex), cache: `/cache/${instanceName || '_bazel'}/ac/${hex}` };
  const get = async (protocol: Protocol, caller: TeamCaller) => {
    if (protocol === 'grpc')
      return caller
        .rpc(ActionCache)
        .getActionResult(request)
        .then(({ stderrRaw }) => stderrRaw[0], statusOf);
    const body = await caller.get(paths[protocol]);
    return typeof body === 'number' ? body : fromBinary(ActionResultSchema, Buffer.from(body)).stderrRaw[0];
  };
  return {
    hex,
    request,
    paths,
    getAll: (caller = teams.root) => Promise.all(protocols.map((protocol) => get(protocol, caller))),
    put: (protocol: Protocol, mark: number, caller = teams.root) =>
      protocol === 'grpc'
        ? caller
            .rpc(ActionCache)
            .updateActionResult({ ...request, actionResult: resultOf(mark) })
            .then(() => 200, statusOf)
        : caller.status(`PUT ${paths[protocol]}`, encoded(mark)),
    /** Writes as a tier does after a shared upload. The instance must have one segment. */
    async putByName(protocol: 'grpc' | 'cache', mark: number) {
      const name =
        protocol === 'grpc'
          ? { namespace: `bazel/${instanceName}`, key: `1/${hex}/7` }
          : { namespace: `http/${instanceName}`, key: `ac/${hex}` };
      const { digest: blob } = await teams.root.client.put(encoded(mark));
      const records = [{ key: recordKeyOf(name), value: encodeCacheKey({ ...name, blob, details: {}, writtenAt: 1 }) }];
      return teams.root
        .rpc(TierService)
        .writeKeys({ records })
        .then(() => 200, statusOf);
    },
  };
}

it.each(['', 'main', 'team/ac/main'])(
  'shares the last result of the instance %j between protocols',
  async (instance) => {
    const action = actionIn(instance);
    for (const [index, protocol] of protocols.entries()) {
      expect(await action.put(protocol, index + 1)).toBe(200);
      expect(await action.getAll()).toEqual(protocols.map(() => index + 1));
    }
    expect(await actionIn('other', action.hex).getAll()).toEqual([404, 404, 404]);
    expect(await teams.root.status(`PROPFIND ${action.paths.cache}`)).toBe(207);
    expect(await teams.root.status(`DELETE ${action.paths.cache}`)).toBe(204);
    expect(await action.getAll()).toEqual([404, 404, 404]);
  },
);

it('verifies blobs, and serves and protects a result once its outputs exist', async () => {
  const { root } = teams;
  await configure({ namespace: 'outputs', isWriteOnce: true });
  const [action, digest] = [actionIn('outputs'), { hash: hash('sha256', 'output'), sizeBytes: 6n }];
  await root
    .rpc(ActionCache)
    .updateActionResult({ ...action.request, actionResult: { ...resultOf(1), stdoutDigest: digest } });
  expect(await root.status(`PUT /cas/${digest.hash}`, 'other')).toBe(400);
  expect(await action.getAll()).toEqual([404, 404, 404]);
  expect(await root.status(`PUT /any/prefix/cas/${digest.hash}`, 'output')).toBe(200);
  expect(await root.get(`/cas/${digest.hash}`)).toBe('output');
  const asBlake3 = { ...action.request, digestFunction: DigestFunction_Value.BLAKE3, actionResult: {} };
  expect(await root.rpc(ActionCache).updateActionResult(asBlake3).catch(statusOf)).toBe(409);
  expect(await action.getAll()).toEqual([1, 1, 1]);
  expect([await root.status(`HEAD /cas/${hash('sha256', '')}`), await root.get('/ac/short')]).toEqual([200, 400]);
});

it("stores a tier's result under the name that all protocols share", async () => {
  const retention = await teams.root.client.retention();
  const [deleted, cleared] = [actionIn('named'), actionIn('named')];
  for (const action of [deleted, cleared]) {
    await action.putByName('grpc', 1);
    expect(await action.getAll()).toEqual([1, 1, 1]);
    await action.putByName('cache', 2);
    expect(await action.getAll()).toEqual([2, 2, 2]);
  }
  await retention.deleteCacheKey('bazel/named', `ac/${deleted.hex}`);
  expect(await deleted.getAll()).toEqual([404, 404, 404]);
  await teams.root.status('PUT /cache/named/plain', 'value');
  expect(await retention.clearNamespace('bazel/named')).toBe(1);
  expect(await cleared.getAll()).toEqual([404, 404, 404]);
  await cleared.put('cache', 5);
  expect(await retention.clearNamespace('http/named')).toBe(2);
  expect(await cleared.getAll()).toEqual([404, 404, 404]);
});

it('migrates a restored result of 0.3.0', async () => {
  const action = actionIn('restored');
  const name = { namespace: 'bazel/restored', key: `1/${action.hex}/7` };
  const { digest: blob } = await teams.root.client.put(encoded(1));
  const value = encodeCacheKey({ ...name, blob, details: {}, writtenAt: 1 });
  await (await teams.root.client.retention()).writeNotes([{ key: recordKeyOf(name), value }]);
  await expect.poll(() => action.getAll()).toEqual([1, 1, 1]);
});

it('keeps the first value of a write-once result, in whichever protocol', async () => {
  await configure({ namespace: 'once', isWriteOnce: true });
  const action = actionIn('once');
  await action.put('root', 1);
  for (const protocol of protocols)
    expect([await action.put(protocol, 1), await action.put(protocol, 2)]).toEqual([200, 409]);
  for (const protocol of ['grpc', 'cache'] as const) expect(await action.putByName(protocol, 2)).toBe(409);
});

it('accepts a second run of an action in a write-once namespace, if only its metadata differs', async () => {
  await configure({ namespace: 'rerun', isWriteOnce: true });
  const ranOn = (worker: number, ...more: number[]) => Buffer.from([...encoded(1), 0x4a, 3, 0x0a, 1, worker, ...more]);
  const exitCode = [0x20, 1];
  const putAll = async (path: string) => {
    const found: number[] = [];
    for (const body of [ranOn(65), ranOn(66), ranOn(66, ...exitCode)])
      found.push(await teams.root.status(`PUT ${path}`, body));
    return found;
  };
  const { paths } = actionIn('rerun');
  expect(await putAll(paths.root)).toEqual([200, 200, 409]);
  expect(await teams.root.get(paths.root)).toBe(ranOn(65).toString());
  expect(await putAll('/cache/rerun/plain')).toEqual([200, 409, 409]);
});

it('shares results and fallbacks through a tier, which keeps them for an outage', async () => {
  await configure({ namespace: 'pr/*', fallback: 'trunk' });
  const link = await startCuttingProxy(teams.url);
  onTestFinished(() => link.close());
  const near = teams.as(teams.root.token, (await startTier({ urls: [link.url], token: teams.root.token })).url);
  const [action, written] = [actionIn('trunk'), actionIn('trunk')];
  for (const [index, protocol] of protocols.entries()) {
    await action.put(protocol, index + 1, near);
    for (const caller of [near, teams.root]) {
      expect(await actionIn('pr/7', action.hex).getAll(caller)).toEqual(protocols.map(() => index + 1));
    }
  }
  await action.put('grpc', 4, near);
  await written.put('grpc', 5, near);
  link.refuses = true;
  link.cutAll();
  expect([(await action.getAll(near))[0], (await written.getAll(near))[0]]).toEqual([4, 5]);
});

it('lists one key for a result, with its writer', async () => {
  const action = actionIn('listed');
  for (const protocol of protocols) await action.put(protocol, 1);
  const keys: unknown[] = [];
  for await (const key of (await teams.root.client.retention()).cacheKeys('bazel/listed')) keys.push(key);
  expect(keys).toMatchObject([{ key: `ac/${action.hex}`, writer: { account: 'root' } }]);
});

it('takes a grant below an instance for no right to its results', async () => {
  expect(await actionIn('web').put('cache', 1, await teams.scoped({ 'web/ac': ['write'] }))).toBe(403);
});

it('applies the grants and settings of _bazel to the default instance, and to nothing else', async () => {
  const [action, stranger, ci] = [actionIn(''), teams.as(undefined), await teams.scoped({ _bazel: ['read', 'cache'] })];
  const { cacheCapabilities } = await ci.rpc(Capabilities).getCapabilities({});
  expect(cacheCapabilities?.actionCacheUpdateCapabilities?.updateEnabled).toBe(true);
  expect(await action.put('root', 1, ci)).toBe(200);
  expect([...(await action.getAll(stranger)), await stranger.get('/status')]).toEqual([401, 401, 401, 401]);
  await configure({ namespace: '_bazel', isPublic: true, quotaBytes: 2 ** 20 });
  onTestFinished(async () => void (await configure({ namespace: '_bazel', isPublic: false })));
  expect(await action.getAll(stranger)).toEqual([1, 1, 1]);
  for (const protocol of protocols) expect(await action.put(protocol, 2, stranger)).toBe(401);
  expect([...(await actionIn('main').getAll(stranger)), await stranger.get('/v1/cache/a')]).toEqual([
    401, 401, 401, 401,
  ]);
  expect(await stranger.get('/status')).toMatch(/^\{"ServerTime":\d+\}/);
  expect(await teams.root.get('/status')).toMatch(/"CurrSize":[1-9].*"NumFiles":[1-9]/);
  expect((await (await ci.client.access()).namespaces())[0]!.cacheBytes).toBeGreaterThan(0);
});

it('takes credentials from the authority, and repeats them in no refusal', async () => {
  await (await teams.root.client.accounts()).addAccount({ name: 'ci', roles: ['writer'], password: 'top:secret@1' });
  const session = connect(teams.url);
  onTestFinished(() => session.close());
  const call = async (authority: string) => {
    const path = `/${Capabilities.typeName}/GetCapabilities`;
    const stream = session
      .request({ ':method': 'POST', ':path': path, ':authority': authority, 'content-type': 'application/json' })
      .end('{}');
    const [headers] = await once(stream, 'response');
    expect(JSON.stringify(headers) + (await text(stream))).not.toContain('secret');
    return headers[':status'];
  };
  expect(await call('ci:top:secret%401@localhost:9092')).toBe(200);
  expect(await call(`any:${teams.root.token}@localhost`)).toBe(200);
  expect(await call('ci:wrong-secret%@localhost')).toBe(401);
  expect(await call('ci:top:secret%401@cache.example')).toBe(403);
});
