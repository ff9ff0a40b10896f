// A self-signed certificate for the servers that are measured with TLS.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { newKeys, signCertificate } from '../test/support/network/x509.js';

/** Paths of PEM files. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

export async function selfSigned(directory: string): Promise<Certificate> {
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
  const { publicKey, privateKey: issuerKey } = newKeys();
  await writeFile(
    cert,
    signCertificate({ subject: 'bench', issuer: 'bench', publicKey, issuerKey, days: 365, isAuthority: false }),
  );
  await writeFile(key, issuerKey.export({ type: 'pkcs8', format: 'pem' }));
  return { cert, key };
}

export function tlsFlags({ cert, key }: Certificate): string[] {
  return ['--tls-cert', cert, '--tls-key', key];
}
