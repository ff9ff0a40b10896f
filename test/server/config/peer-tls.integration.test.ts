import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { Peers } from '../../../src/client/peers.js';
import { createLogger } from '../../../src/server/config/logger.js';
import { currentPeerTls, openPeerTls } from '../../../src/server/config/peer-tls.js';
import { useAuthority } from '../../support/network/certificates.js';

const authority = useAuthority();

it('replication presents the latest usable certificate on each new connection', async () => {
  const names: unknown[] = [];
  const server = createServer({ ...authority.serverOptions, requestCert: true, ALPNProtocols: ['h2'] }, (socket) => {
    names.push(socket.getPeerCertificate().subject.CN);
    socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { files, put } = authority.place(authority.issue('old/OU=node'));
  const peers = new Peers({
    urlOf: () => `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    token: async () => '',
    clock: systemClock,
    durability: 'disk',
    currentTls: currentPeerTls({ tls: { ...files, ca: authority.ca } }),
  });
  onTestFinished(() => {
    peers.close();
    server.close();
  });
  const presentedName = async () => {
    names.length = 0;
    // The first call may still find the previous connection.
    const call = () =>
      peers
        .storeOf('other')
        .usage()
        .catch(() => {});
    await expect.poll(() => call().then(() => names.length)).toBeGreaterThan(0);
    return names.at(-1);
  };
  expect(await presentedName()).toBe('old');
  put(authority.issue('new/OU=node'));
  expect(await presentedName()).toBe('new');
  put(authority.issue('stranger/OU=web'));
  expect(await presentedName()).toBe('new');
  put(authority.issue('newer/OU=node'));
  writeFileSync(files.key, '');
  expect(await presentedName()).toBe('new');
});

it('the peer port keeps its certificate if the renewed one is not for nodes', async () => {
  const { files, put } = authority.place(authority.issue('old/OU=node'));
  const tls = await openPeerTls({ ...files, ca: authority.ca }, { clock: systemClock, logger: createLogger('silent') });
  onTestFinished(() => tls.files.close());
  let renewalsCount = 0;
  tls.renewals.add(() => void renewalsCount++);
  for (const [subject, count] of [
    ['new/OU=web', 0],
    ['new/OU=node', 1],
  ] as const) {
    put(authority.issue(subject));
    await tls.files.reload();
    expect(renewalsCount).toBe(count);
  }
});

it('a CA alone verifies another server, and the error without one names the flag', async () => {
  const { cert, key } = authority.server;
  const server = createSecureServer({ cert: readFileSync(cert), key: readFileSync(key) }, (_request, response) => {
    response
      .writeHead(200, { 'content-type': 'application/grpc', 'grpc-status': '5', 'grpc-message': 'reached' })
      .end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const call = (ca: string | undefined) => {
    const peers = new Peers({
      urlOf: () => `https://localhost:${(server.address() as AddressInfo).port}`,
      token: async () => '',
      clock: systemClock,
      durability: 'disk',
      currentTls: currentPeerTls({ tls: undefined, ca }),
    });
    return peers
      .storeOf('other')
      .usage()
      .finally(() => peers.close());
  };
  await expect(call(authority.ca)).rejects.toThrow('reached');
  await expect(call(undefined)).rejects.toThrow(/unknown CA.*--peer-tls-ca/);
});

it('keeps the CA while its file is empty during a renewal', () => {
  const [ca, pem] = [`${authority.ca}.renewed`, readFileSync(authority.ca, 'utf8')];
  writeFileSync(ca, pem);
  const current = currentPeerTls({ tls: undefined, ca })!;
  writeFileSync(ca, '');
  expect(current().ca).toBe(pem);
  writeFileSync(ca, pem + pem);
  expect(current().ca).toBe(pem + pem);
});
