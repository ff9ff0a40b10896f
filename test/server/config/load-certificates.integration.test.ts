import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { loadAuthorities } from '../../../src/server/config/load-certificates.js';
import { newKeys, signCertificate } from '../../support/network/x509.js';
import { testDirectory } from '../../support/servers/tiers.js';

type Issued = { readonly subject: string; readonly keys: ReturnType<typeof newKeys>; readonly cert: string };

function issue(subject: string, issuer: Issued | undefined, isAuthority: boolean): Issued {
  const keys = newKeys();
  const signer = issuer ?? { subject, keys };
  const names = { subject, issuer: signer.subject };
  const cert = signCertificate({
    ...names,
    publicKey: keys.publicKey,
    issuerKey: signer.keys.privateKey,
    days: 1,
    isAuthority,
  });
  return { subject, keys, cert };
}

/** A certificate of the CA, followed by the CA's own. */
function identityFrom(authority: Issued) {
  const { cert, keys } = issue('localhost', authority, false);
  return { cert: cert + authority.cert, key: keys.privateKey.export({ type: 'pkcs8', format: 'pem' }) };
}

const root = issue('root', undefined, true);
const [listed, sibling] = [issue('listed', root, true), issue('sibling', root, true)];

it.each([
  { name: 'an intermediate CA admits its own certificates', file: [listed], issuer: listed, isTrusted: true },
  { name: 'an intermediate CA admits no others of its root', file: [listed], issuer: sibling, isTrusted: false },
  { name: 'a root admits all below it', file: [listed, root], issuer: sibling, isTrusted: true },
])('$name, as client and as server', async ({ file, issuer, isTrusted }) => {
  const path = join(await testDirectory(), 'ca.pem');
  await writeFile(path, file.map(({ cert }) => cert).join(''));
  const options = { ca: loadAuthorities(path), rejectUnauthorized: false, ...identityFrom(issuer) };
  const server = createServer({ requestCert: true, ...options });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ...options });
  const [[accepted]] = await Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')]);
  const verdicts = [accepted.authorized, client.authorized];
  for (const socket of [client, accepted]) socket.on('error', () => {}).destroy();
  expect(verdicts).toEqual([isTrusted, isTrusted]);
});
