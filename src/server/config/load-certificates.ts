// Reads and checks TLS files, for every listener and for the connections to peers.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { CairnError, isError } from '../../base/errors.js';
import { requireCertificate } from '../../base/network/require-certificate.js';
import { decodeText } from '../../base/text/decode-text.js';

const certificateBlock = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** OpenSSL's X509_CERT_AUX in DER, as `openssl x509 -addtrust serverAuth -addtrust clientAuth` appends it. */
const trustSettings = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex');

/** Returns PEM. Throws `failed_precondition` if a file is unusable, or if the key is not that of the certificate. */
export function loadKeyPair(files: { readonly cert: string; readonly key: string }): { cert: string; key: string } {
  const [cert, key] = [read(files.cert), read(files.key)];
  // OpenSSL's message is safe to show: it describes the format of the files, and does not quote their contents.
  withTlsError(`${files.cert} with ${files.key}`, () => {
    createSecureContext({ cert, key });
    // A context compares a key only with a certificate of the key's own type.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
      throw new Error('the key does not belong to the certificate');
    }
  });
  return { cert, key };
}

/**
 * Returns PEM in which every CA of the file is trusted. OpenSSL ends a chain only at a self-signed certificate or at one
 * with trust settings, so an intermediate CA gets those unless its issuer is in the file too.
 * Throws `invalid_argument` for a file without a certificate, and `failed_precondition` for an unreadable or damaged one.
 */
export function loadAuthorities(path: string): string {
  const text = requireCertificate(read(path), path);
  withTlsError(path, () => new X509Certificate(text));
  const listed = new Map(text.match(certificateBlock)?.flatMap(parsed));
  return text.replace(certificateBlock, (block) => {
    const certificate = listed.get(block);
    if (!certificate?.ca || [...listed.values()].some((issuer) => certificate.checkIssued(issuer))) return block;
    const lines = Buffer.concat([certificate.raw, trustSettings])
      .toString('base64')
      .replace(/.{1,64}/g, '$&\n');
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
  });
}

/** Empty for a damaged block, which Node tolerates after the first. */
function parsed(block: string): [string, X509Certificate][] {
  try {
    return [[block, new X509Certificate(block)]];
  } catch {
    return [];
  }
}

function read(path: string): string {
  return withTlsError(path, () => decodeText(readFileSync(path)));
}

function withTlsError<T>(path: string, work: () => T): T {
  try {
    return work();
  } catch (cause) {
    const reason = isError(cause) ? cause.message : String(cause);
    throw new CairnError('failed_precondition', `${path} cannot be used for TLS: ${reason}`, { cause });
  }
}
