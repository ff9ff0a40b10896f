// `--tls-client-account`: certificates are optional, and every valid one stands for one account.

import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { type CertificateFile, useAuthority } from '../../support/network/certificates.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { directoryWithAccounts, testDirectory } from '../../support/servers/tiers.js';

const authority = useAuthority();
const others = useAuthority();

const tlsFlags = () => [
  ...['--tls-cert', authority.server.cert, '--tls-key', authority.server.key],
  ...['--tls-client-ca', authority.ca, '--tls-client-account', 'ci'],
];

async function start(data: string, workers: number): Promise<string> {
  const flags = ['--data', data, '--gateway', 'bazel,http', '--workers', `${workers}`, ...tlsFlags()];
  const server = await startCairnServer(flags, { ownProcess: workers > 0 });
  onTestFinished(async () => void (await server.stop()));
  return server.url;
}

/** Each request opens a new connection, and resumes the TLS session of the one before. */
function callerWith(url: string, files?: CertificateFile) {
  const identity = files && { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const agent = new Agent({ ca: authority.trusted, ...identity });
  const caller = {
    hasResumed: false,
    status: (method: string, path: string, headers = {}) =>
      new Promise<number | 'closed'>((resolve) => {
        const sent = request(url + path, { method, agent, headers }, (response) => {
          caller.hasResumed ||= (response.socket as TLSSocket).isSessionReused();
          response.resume().on('end', () => resolve(response.statusCode!));
        });
        sent.on('error', () => resolve('closed')).end(method === 'PUT' ? 'value' : undefined);
      }),
  };
  return caller;
}

it.each([0, 1])(
  'admits any valid certificate as the account, and none as anonymous, with %i workers',
  async (workers) => {
    const { data, root, reader } = await directoryWithAccounts();
    const url = await start(data, workers);
    const admin = connect(url, { token: root, ca: authority.trusted });
    await (await admin.access()).setNamespace({ namespace: 'open', isPublic: true });
    admin.close();

    for (const name of ['Build Agent 7', 'root']) {
      const signed = callerWith(url, authority.issue(name));
      for (const path of ['/cache/open/key', '/cache/private/key']) expect(await signed.status('PUT', path)).toBe(200);
      expect(await signed.status('POST', '/blobs')).toBeLessThan(300);
      expect(await signed.status('POST', '/api/v1/nodes/none/maintenance')).toBe(403);
      expect(await signed.status('PUT', '/cache/open/key', { authorization: `Bearer ${reader}` })).toBe(403);
      expect(signed.hasResumed).toBe(true);
    }

    const stranger = callerWith(url);
    for (const path of ['/healthz', '/status', '/cache/open/key']) expect(await stranger.status('GET', path)).toBe(200);
    expect(await stranger.status('GET', '/cache/private/key')).toBe(401);
    expect(await stranger.status('PUT', '/cache/open/key')).toBe(401);
    expect(await stranger.status('POST', '/blobs')).toBe(401);
    expect(stranger.hasResumed).toBe(true);

    for (const invalid of [others.issue('ci'), authority.issue('ci', { days: 0 })]) {
      const caller = callerWith(url, invalid);
      for (const method of ['GET', 'PUT']) expect(await caller.status(method, '/cache/open/key')).toBe('closed');
    }
  },
);

it('is not open to all while there are no accounts', async () => {
  expect(await callerWith(await start(await testDirectory(), 0)).status('PUT', '/cache/open/key')).toBe(401);
});

it('names what an operator has got wrong', async () => {
  const { data, root } = await directoryWithAccounts();
  const server = await startCairnServer(['--data', data, ...tlsFlags().with(-1, 'cj')]);
  onTestFinished(async () => void (await server.stop()));
  const cairn = (...args: string[]) => runCairn([...args, '--ca', authority.ca], { server: server.url });
  expect((await cairn('status', '--token', root)).stdout).toContain('"cj" of --tls-client-account');
  const { cert, key } = others.issue('ci');
  expect((await cairn('ls', '--cert', cert, '--key', key)).stderr).toContain('may refuse the client certificate');
  expect((await runCairn(['user', 'add', 'cj', '--no-password', '--data', data])).stderr).toContain('omit --data');
  await cairn('user', 'add', 'cj', '--no-password', '--token', root);
  expect((await cairn('status', '--token', root)).stdout).toContain('all is well');
});

it('is refused on a tier', async () => {
  const flags = ['--data', await testDirectory(), '--upstream', 'http://127.0.0.1:1', ...tlsFlags()];
  expect(await runCairn(['serve', ...flags])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--tls-client-account'),
  });
});
