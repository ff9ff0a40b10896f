// Makes X.509 certificates (RFC 5280) in DER, as far as tests need them: keys on P-256, ECDSA with SHA-256.
// Node can read certificates but not make them, and the tests must run where no other program can.

import { generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto';

export interface CertificateRequest {
  /** Common names, optionally followed by `/OU=` and an organizational unit. */
  readonly subject: string;
  readonly issuer: string;
  readonly publicKey: KeyObject;
  readonly issuerKey: KeyObject;
  /** How long the certificate is valid from now on; with 0 it has expired already. */
  readonly days: number;
  /** Whether it may sign others. Otherwise it is for localhost and the loopback addresses. */
  readonly isAuthority: boolean;
}

export const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });

/** As PEM. */
export function signCertificate(request: CertificateRequest): string {
  const { subject, issuer, publicKey, issuerKey, days, isAuthority } = request;
  const now = Date.now();
  const algorithm = der(0x30, Buffer.from('06082a8648ce3d040302', 'hex'));
  const extension = isAuthority ? basicConstraints : alternativeNames;
  const body = der(
    0x30,
    der(0xa0, der(0x02, Buffer.of(2))),
    der(0x02, Buffer.concat([Buffer.of(1), randomBytes(8)])),
    algorithm,
    nameOf(issuer),
    der(0x30, timeOf(now - 1000), timeOf(now + days * 86_400_000)),
    nameOf(subject),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, der(0x30, extension)),
  );
  const signature = der(0x03, Buffer.of(0), sign('sha256', body, issuerKey));
  const text = der(0x30, body, algorithm, signature).toString('base64');
  const lines = text.match(/.{1,64}/g)!.join('\n');
  return `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
}

const basicConstraints = der(
  0x30,
  Buffer.from('0603551d130101ff', 'hex'),
  der(0x04, der(0x30, Buffer.from('0101ff', 'hex'))),
);

const alternativeNames = der(
  0x30,
  Buffer.from('0603551d11', 'hex'),
  der(
    0x04,
    der(
      0x30,
      der(0x82, Buffer.from('localhost')),
      // For tests of proxies, which clients bypass for loopback.
      der(0x82, Buffer.from('store.test')),
      der(0x87, Buffer.of(127, 0, 0, 1)),
      der(0x87, Buffer.concat([Buffer.alloc(15), Buffer.of(1)])),
    ),
  ),
);

/** Encodes a tag, a length and the content. */
function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const lengthBytes = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.of(tag, ...lengthBytes), content]);
}

/** Encodes a common name, optionally followed by `/OU=` and an organizational unit. */
function nameOf(name: string): Buffer {
  const [commonName, unit] = name.split('/OU=');
  const part = (type: string, value: string) =>
    der(0x31, der(0x30, Buffer.from(type, 'hex'), der(0x0c, Buffer.from(value))));
  return der(0x30, part('0603550403', commonName!), ...(unit === undefined ? [] : [part('060355040b', unit)]));
}

function timeOf(milliseconds: number): Buffer {
  const digits = new Date(milliseconds).toISOString().replace(/\D/g, '');
  return der(0x17, Buffer.from(`${digits.slice(2, 14)}Z`));
}
