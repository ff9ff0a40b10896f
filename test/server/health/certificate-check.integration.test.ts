import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { certificateCheck } from '../../../src/server/health/certificate-check.js';
import { startServer } from '../../../src/server/server.js';
import { useAuthority } from '../../support/network/certificates.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { testDirectory } from '../../support/servers/tiers.js';

const day = 86_400_000;
const authority = useAuthority();

it.each([
  { lifetime: 825, left: 22, want: [] },
  { lifetime: 825, left: 20, want: ['peer_certificate_expires degraded'] },
  { lifetime: 1, left: 0.3, want: [] },
  { lifetime: 1, left: 0.2, want: ['peer_certificate_expires degraded'] },
  { lifetime: 825, left: 0, want: ['peer_certificate_expired failing'] },
])('reports $want with $left of $lifetime days left', async ({ lifetime, left, want }) => {
  const validity = { from: 0, to: lifetime * day, toText: 'some day' };
  const clock = { now: () => (lifetime - left) * day };
  const found = await certificateCheck('peers', { validity, hasFailed: false }, clock).read(false);
  expect(found.map(({ code, state }) => `${code} ${state}`)).toEqual(want);
});

it('a server with workers reports the expiry of its --tls-cert, and stays ready', async () => {
  const { cert, key } = authority.issue('localhost', { days: 1 });
  const config = { data: await testDirectory(), workers: 1, tls: { cert, key, clientCa: undefined } };
  const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
  const clock = { ...systemClock, now: () => Date.now() + 0.9 * day };
  const server = await startServer(serverConfig({ ...config, listen, logLevel: 'silent' }), undefined, clock);
  onTestFinished(() => server.close());
  const read = (path: string) =>
    new Promise<string>((resolve) =>
      get(server.listeners[0]!.url + path, { ca: authority.trusted }, (body) => resolve(text(body))),
    );
  const metrics = await read('/metrics');
  expect(metrics).toContain('code="certificate_expires",state="degraded"');
  expect(metrics).toMatch(/^cairn_tls_certificate_expiry_timestamp_seconds \d{10}$/m);
  expect(await read('/healthz')).toContain('"serving"');
});

it('a node reports its expired peer certificate, and presents the renewed one without a restart', async () => {
  const { files, put } = authority.place(authority.issue('old/OU=node', { days: 0 }));
  const [port] = await freePorts(1);
  const tls = ['--peer-tls-cert', files.cert, '--peer-tls-key', files.key, '--peer-tls-ca', authority.ca];
  const flags = ['--data', await testDirectory(), '--meta', 'raft', '--peer-listen', `127.0.0.1:${port}`, ...tls];
  const server = await startCairnServer(flags, { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const status = async () => (await runCairn(['status', '--json'], { server: server.url })).stdout;
  const secondsLeft = async () => {
    const metrics = await (await fetch(`${server.url}/metrics`)).text();
    return Number(/^cairn_peer_certificate_expiry_timestamp_seconds (\S+)$/m.exec(metrics)![1]) - Date.now() / 1000;
  };
  const renewed = authority.issue('new/OU=node', { days: 90 });
  const presentedName = () =>
    new Promise((resolve) => {
      const identity = { cert: readFileSync(renewed.cert), key: readFileSync(renewed.key), ca: authority.trusted };
      const socket = connectTls({ host: '127.0.0.1', port, ALPNProtocols: ['h2'], ...identity }, () => {
        resolve(socket.getPeerCertificate().subject.CN);
        socket.destroy();
      }).on('error', (error: NodeJS.ErrnoException) => resolve(error.code));
    });
  expect(await status()).toContain('"peer_certificate_expired"');
  expect(await secondsLeft()).toBeLessThanOrEqual(0);
  expect(await presentedName()).toBe('CERT_HAS_EXPIRED');

  put({ ...renewed, key: authority.issue('other/OU=node', { days: 90 }).key });
  server.child.kill('SIGHUP');
  await expect.poll(status).toContain('the server cannot load them');

  put(renewed);
  server.child.kill('SIGHUP');
  await expect.poll(presentedName).toBe('new');
  expect(await status()).not.toContain('peer_certificate');
  expect(await secondsLeft()).toBeGreaterThan(89 * 86_400);
});
