// The mistakes of a tier's operator. Each ends the start with its cause, and destroys nothing.

import { readdir, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startRpcServer } from '../../api/rpc/rpc-server.js';
import { freePorts } from '../../support/network/free-ports.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startScriptedServer } from '../../support/servers/scripted-server.js';
import {
  directoryWithAccounts,
  startTestServer,
  startTier,
  startTiers,
  testDirectory,
} from '../../support/servers/tiers.js';

/** Expects `cairn serve` to fail, and to leave a new data directory empty. Returns its error output. */
async function refusalOf(flags: readonly string[]): Promise<string> {
  const data = await testDirectory();
  const listen = flags.includes('--listen') ? [] : ['--listen', '127.0.0.1:0'];
  const { code, stderr } = await runCairn(['serve', '--data', data, ...listen, ...flags]);
  expect([code === 0, await readdir(data)]).toEqual([false, []]);
  return stderr;
}

it.each([
  ['--store', 's3://bucket'],
  ['--meta', 'raft'],
  ['--keep', '1h'],
  ['--when-full', 'refuse'],
  ['--max-blob-size', '1MiB'],
  ['--workers', '2'],
  ['--gateway', 'lfs'],
  ['--allow-registration', 'reader'],
  ['--public-blobs', '--insecure'],
])('refuses %s %s', async (flag, value) => {
  expect(await refusalOf(['--upstream', silentUrl, flag, value])).toContain(
    `--upstream cannot be combined with ${flag}`,
  );
});

it('refuses malformed flags', async () => {
  expect(await refusalOf(['--upstream', 'central'])).toContain('expected http://HOST:PORT');
  expect(await refusalOf(['--upstream-ca', 'ca.pem'])).toContain('need --upstream');
  const file = join(await testDirectory(), 'token');
  expect(await refusalOf(['--upstream', silentUrl, '--upstream-token-file', file])).toContain('cannot read');
  await writeFile(file, 'two words');
  expect(await refusalOf(['--upstream', silentUrl, '--upstream-token-file', file])).toContain('one token');
});

it('refuses an upstream that is the tier itself, is not running, or is not Cairn', async () => {
  const [port] = await freePorts(1);
  expect(await refusalOf(['--listen', `127.0.0.1:${port}`, '--upstream', `http://localhost:${port}`])).toContain(
    'this server itself',
  );
  expect(await refusalOf(['--upstream', silentUrl])).toMatch(/must reach its upstream at its first start.*refused/);
  const other = await startScriptedServer(() => ({ status: 404 }));
  onTestFinished(() => other.close());
  expect(await refusalOf(['--upstream', other.url])).toContain('not the RPC port of a Cairn server');
});

it('runs behind a proxy only if its upstream has accounts', async () => {
  const { url } = await startTestServer({});
  expect(await refusalOf(['--upstream', url, '--allow-host', 'tier.test'])).toContain('the upstream has no accounts');
  const { data, office, reader } = await directoryWithAccounts();
  const { tier } = await startTiers({ central: { data }, tier: { allowedHosts: ['tier.test'] }, token: office });
  const visit = (token = '') => tier.status('/cache/web/key', { token, headers: { 'x-forwarded-for': '192.0.2.7' } });
  expect([await visit(), await visit(reader)]).toEqual([401, 404]);
});

it('refuses an upstream without TierService', async () => {
  const { baseUrl: url, stop } = await startRpcServer();
  onTestFinished(stop);
  expect(await refusalOf(['--upstream', url])).toContain('a Cairn server that serves tiers');
});

it('refuses an upstream that lacks a gateway or rejects the token, and an open one on a public address', async () => {
  const { url } = await startTestServer({ gateways: ['http'] });
  expect(await refusalOf(['--upstream', url, '--gateway', 'http,bazel'])).toContain('does not serve the gateway bazel');
  expect(await refusalOf(['--upstream', url, '--listen', '0.0.0.0:0'])).toContain('the upstream has no accounts');
  const closed = await startTestServer({ data: (await directoryWithAccounts()).data });
  expect(await refusalOf(['--upstream', closed.url])).toContain('--upstream-token-file');
});

it('refuses a loop of tiers, and the copies of another upstream', async () => {
  const central = await startTestServer({ gateways: ['http'] });
  const first = await startTier({ urls: [central.url] });
  const second = await startTier({ urls: [first.url] });
  await first.server.close();
  await expect(startTier({ urls: [second.url] }, { data: first.data })).rejects.toThrow('leads back to this server');
  const other = await startTestServer({});
  await expect(startTier({ urls: [other.url] }, { data: first.data })).rejects.toThrow('copies from another upstream');
  await startTier({ urls: [central.url] }, { data: first.data });
});

it("does not open an ordinary store as a tier's, or the reverse", async () => {
  const [central, ordinary] = [await startTestServer({}), await startTestServer({})];
  const { digest } = await ordinary.client().put('the only copy');
  await ordinary.server.close();
  await expect(startTier({ urls: [central.url] }, { data: ordinary.data })).rejects.toThrow('holds an ordinary store');
  expect(await (await startTestServer({ data: ordinary.data })).client().missing([digest])).toEqual([]);
  const tier = await startTier({ urls: [central.url] });
  await tier.server.close();
  await expect(startTestServer({ data: tier.data })).rejects.toThrow('--upstream is missing');
});

it('does not start without an upstream that last refused its token, and says so', async () => {
  const { data, root } = await directoryWithAccounts();
  const central = await startTestServer({ data });
  const admin = await central.client(root).accounts();
  const { id, token } = await admin.createToken({ account: 'office' });
  const upstream = { urls: [central.url], token };
  const tier = await startTier(upstream);
  await admin.revokeToken('office', id);
  await expect.poll(() => tier.status('/healthz')).toBe(503);
  await tier.server.close();
  await central.server.close();
  await expect(startTier(upstream, { data: tier.data })).rejects.toThrow(
    "at the last contact, the upstream refused this tier's token",
  );
});

it('stays closed while an upstream that had accounts runs without its data, and after that has stopped', async () => {
  const { data, office, writer, reader } = await directoryWithAccounts();
  const [port] = await freePorts(1);
  const settings = { listen: [{ protocol: 'all', host: '127.0.0.1', port: port! }], gateways: ['http'] } as const;
  const central = await startTestServer({ ...settings, data });
  const upstream = { urls: [central.url], token: office };
  const tier = await startTier(upstream);
  await tier.put('/cache/team/key', 'private', writer);
  await central.server.close();

  const empty = await startTestServer(settings);
  await expect.poll(() => tier.status('/healthz')).toBe(503);
  expect(await tier.get('/cache/team/key')).toBe(503);
  await empty.server.close();
  expect(await tier.get('/cache/team/key')).toBe(503);
  const restored = await startTestServer({ ...settings, data });
  await expect.poll(() => tier.get('/cache/team/key', reader)).toBe('private');
  expect(await tier.get('/cache/team/key')).toBe(401);

  await tier.server.close();
  await restored.server.close();
  await startTestServer(settings);
  await expect(startTier(upstream, { data: tier.data })).rejects.toThrow('the upstream had accounts');
});

it("starts where it may not list the machine's addresses, as under the systemd units", async () => {
  const denied = vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    throw new Error('Unknown system error 97');
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    denied.mockRestore();
    syncBuiltinESMExports();
  });
  const central = await startTestServer({});
  expect(await (await startTier({ urls: [central.url] })).status('/healthz')).toBe(200);
});
