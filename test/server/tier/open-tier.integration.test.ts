// Whom a tier admits and what it serves, when tokens change and when its upstream cannot decide.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { AccountStore } from '../../../src/api/auth/account-store.js';
import { Authenticator } from '../../../src/api/auth/authenticator.js';
import { CairnError } from '../../../src/base/errors.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { tierLimits } from '../../../src/base/limits/tier.js';
import { TierClient } from '../../../src/client/services/tier-client.js';
import {
  ActionCache,
  ContentAddressableStorage,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { signingKey } from '../../support/access/signing-key.js';
import { TeamCaller } from '../../support/access/teams.js';
import { sha256Of } from '../../support/build-caches/bazel-results.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import {
  directoryWithAccounts,
  startTestServer,
  startTier,
  startTiers,
  type TestServer,
  testDirectory,
} from '../../support/servers/tiers.js';

afterEach(() => void vi.restoreAllMocks());

const key = '/cache/web/key';
const digestOf = (bytes: Uint8Array) => ({ hash: sha256Of(bytes), sizeBytes: BigInt(bytes.length) });

async function startWithAccounts(central: Partial<ServerConfig> = {}) {
  lowerLimits(tierLimits, { upstreamProbePauseMilliseconds: 50 });
  const accounts = await directoryWithAccounts();
  const tiers = await startTiers({ central: { data: accounts.data, workers: 0, ...central }, token: accounts.office });
  const root = tiers.central.client(accounts.root);
  const versionAt = async (server: TestServer) => (await server.tierClient(accounts.office).info()).credentialsVersion;
  const untilCurrent = () =>
    expect.poll(async () => (await versionAt(tiers.tier)) === (await versionAt(tiers.central))).toBe(true);
  return { ...tiers, ...accounts, admin: await root.accounts(), access: await root.access(), untilCurrent };
}

function callerAt({ url }: TestServer): TeamCaller {
  const caller = new TeamCaller(url, undefined);
  onTestFinished(() => caller.close());
  return caller;
}

it.each(['gRPC', 'HTTP'])(
  'serves no cleared result in an outage, after a miss over %s through two tiers',
  async (how) => {
    // As with an upstream of 0.11.0, only the miss shows the removal.
    const { info } = TierClient.prototype;
    vi.spyOn(TierClient.prototype, 'info').mockImplementation(async function (this: TierClient) {
      return { ...(await info.call(this)), keysRemovedAt: undefined };
    });
    const { central, tier: office, cut, expectConnected } = await startTiers({ central: { workers: 0 } });
    const laptop = await startTier({ urls: [office.url] });
    const action = (instanceName: string) => ({ instanceName, actionDigest: digestOf(Buffer.from('action')) });
    const lookups = {
      gRPC: (server: TestServer, instance: string) =>
        callerAt(server)
          .rpc(ActionCache)
          .getActionResult(action(instance))
          .then(
            () => true,
            (error) => error.code !== Code.NotFound,
          ),
      HTTP: async (server: TestServer, instance: string) =>
        (await server.status(`/cache/${instance}/ac/${action(instance).actionDigest.hash}`)) !== 404,
    };
    const hits = (instance: string) =>
      Promise.all([laptop, office].flatMap((server) => Object.values(lookups).map((isHit) => isHit(server, instance))));
    for (const instance of ['cleared', 'kept']) {
      await callerAt(laptop)
        .rpc(ActionCache)
        .updateActionResult({ ...action(instance), actionResult: { stdoutRaw: Buffer.from('output') } });
      expect(await hits(instance)).not.toContain(false);
    }
    expect(await runCairn(['cache', 'clear', 'bazel/cleared', '--yes'], { server: central.url })).toMatchObject({
      code: 0,
    });
    expect(await lookups[how as keyof typeof lookups](laptop, 'cleared')).toBe(false);
    cut();
    expect(await hits('kept')).not.toContain(false);
    await expectConnected(false);
    expect(await hits('cleared')).not.toContain(true);
  },
);

it.each([0, 200])('serves a result with an empty directory and %i files in an outage', async (count) => {
  const { central, tier, cut } = await startTiers({ central: { workers: 0 } });
  const [emptyTree, files] = [
    Uint8Array.of(0x0a, 0),
    Array.from({ length: count }, (_, at) => Buffer.from(`file ${at}`)),
  ];
  const requests = [emptyTree, ...files].map((data) => ({ data, digest: digestOf(data) }));
  await callerAt(central).rpc(ContentAddressableStorage).batchUpdateBlobs({ requests });
  const action = { actionDigest: digestOf(Buffer.from('action')) };
  const actionResult = {
    outputFiles: files.map((data) => ({ path: `${data}`, digest: digestOf(data) })),
    outputDirectories: [{ path: 'empty', treeDigest: digestOf(emptyTree) }],
  };
  await callerAt(central)
    .rpc(ActionCache)
    .updateActionResult({ ...action, actionResult });
  const bazel = callerAt(tier);
  await bazel.rpc(ActionCache).getActionResult(action);
  await bazel.rpc(ContentAddressableStorage).batchReadBlobs({ digests: files.map(digestOf) });
  cut();
  expect((await bazel.rpc(ActionCache).getActionResult(action)).outputDirectories).toHaveLength(1);
});

it('takes an upstream that cannot reach its accounts for an outage, and keeps its callers', async () => {
  lowerLimits(accessLimits, { accountWatchRetryMilliseconds: 200 });
  const following = vi.spyOn(Authenticator.prototype, 'setFollowing');
  const { tier, writer, reader, untilCurrent, expectConnected } = await startWithAccounts();
  // The upstream has started before the tier. As with an external database, it has a grace period.
  const authenticator = (following.mock.contexts as Authenticator[]).find(
    (each) => Reflect.get(each, 'deps').onInvalidate,
  )!;
  Object.assign(Reflect.get(authenticator, 'deps'), { outageGraceMilliseconds: 3_600_000 });
  await untilCurrent();
  await tier.put(key, 'value', writer);
  const reads = vi.spyOn(AccountStore.prototype, 'get').mockRejectedValue(new CairnError('unavailable', 'no database'));
  authenticator.setFollowing(false);
  await expectConnected(false, writer);
  expect([await tier.get(key, writer), await tier.get(`${key}2`, writer), await tier.get(key, reader)]).toEqual([
    'value',
    404,
    404,
  ]);
  await expect.poll(() => tier.get('/api/v1/health', writer)).toContain('the metadata database is unavailable');
  reads.mockRestore();
  authenticator.setFollowing(true);
  await expect.poll(() => tier.get(key, reader)).toBe('value');
});

it('does not fail over to a node that responds to probes, but cannot check credentials', async () => {
  const { central, link, office, writer, cut } = await startWithAccounts();
  const tier = await startTier({ urls: [link.url, central.url], token: office });
  await tier.put(key, 'value', writer);
  vi.spyOn(TierClient.prototype, 'readKeys').mockRejectedValue(new CairnError('unavailable', 'no database'));
  cut();
  expect(await tier.status(key, { method: 'PUT', body: 'other', token: writer })).toBe(503);
  expect(await tier.get(key, writer)).toBe('value');
});

it('stores with a token that has only `cache`, and only in its namespace', async () => {
  const { central, admin, writer } = await startWithAccounts();
  const { token } = await admin.createToken({
    account: 'ci',
    grants: [{ namespace: 'web', operations: ['read', 'cache'] }],
  });
  const tier = await startTier({ urls: [central.url], token });
  await tier.put(key, 'value', token);
  await tier.put(`/cache/web/cas/${sha256Of('blob')}`, 'blob', token);
  expect(await central.get(key, token)).toBe('value');
  expect(await tier.status('/cache/mobile/key', { method: 'PUT', body: 'value', token: writer })).toBe(403);
  expect((await runCairn(['status'], { server: tier.url, env: { CAIRN_TOKEN: writer } })).stdout).not.toContain(
    'read-only',
  );
});

it('refuses no request while its token is rotated', async () => {
  const { central, admin, writer } = await startWithAccounts();
  lowerLimits(tierLimits, { upstreamProbePauseMilliseconds: 3_600_000 });
  const tokenFile = join(await testDirectory(), 'token');
  const old = await admin.createToken({ account: 'office' });
  await writeFile(tokenFile, old.token);
  const tier = await startTier({ urls: [central.url], tokenFile });
  await tier.put(key, 'value', writer);
  await writeFile(tokenFile, (await admin.createToken({ account: 'office' })).token);
  await admin.revokeToken('office', old.id);
  const put = tier.status(`${key}2`, { method: 'PUT', body: 'x'.repeat(400_000), token: writer });
  expect(await Promise.all([tier.get(key, writer), put])).toEqual(['value', 200]);
});

it.each([undefined, 'public'])('does not start with the token %s in front of a public namespace', async (token) => {
  const { data, root } = await directoryWithAccounts();
  const central = await startTestServer({ data, workers: 0 });
  await (await central.client(root).access()).setNamespace({ namespace: 'web', isPublic: true });
  await expect(startTier({ urls: [central.url], token })).rejects.toThrow('--upstream-token-file');
});

const rules = [{ claims: { sub: 'job' }, grants: [{ namespace: 'web', operations: ['read'] }] }] as const;

it("names the tier and its rechecks in the upstream's audit log", async () => {
  const [{ jwk, sign }, auditLog] = [signingKey(), join(await testDirectory(), 'audit')];
  const issuers = [{ url: 'test', audience: 'cairn', tokenSeconds: 3600, rules, jwks: { keys: [jwk] } }];
  const { tier, access, untilCurrent } = await startWithAccounts({ issuers, auditLog });
  await untilCurrent();
  expect(await tier.get(key, await sign({}))).toBe(404);
  await access.setNamespace({ namespace: 'mobile', isWriteOnce: true });
  const logins = async () =>
    (await readFile(auditLog, 'utf8'))
      .split('\n')
      .filter((line) => line.includes('"login"'))
      .map((line) => JSON.parse(line))
      .map((line) => [line.tier, line.recheck]);
  await expect.poll(logins).toEqual([
    ['office', undefined],
    ['office', true],
  ]);
});

it("passes on why the upstream cannot check an issuer's token", async () => {
  const issuers = [{ url: 'test', audience: 'cairn', tokenSeconds: 3600, rules, jwks: `${silentUrl}/keys` }];
  const { tier } = await startWithAccounts({ issuers });
  const response = await tier.request(`/cache/web/cas/${sha256Of('blob')}`, { token: await signingKey().sign({}) });
  expect([response.status, await response.text()]).toEqual([
    503,
    expect.stringContaining('the keys of test cannot be fetched'),
  ]);
});
