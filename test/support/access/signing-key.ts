// A key of an OIDC issuer, for tokens that a real provider would not sign. It has no `kid`.

import { generateKeyPairSync } from 'node:crypto';
import { type JWK, SignJWT } from 'jose';

export function signingKey() {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  return {
    jwk: { ...publicKey.export({ format: 'jwk' }), alg: 'EdDSA' } as JWK,
    sign: (claims: object) =>
      new SignJWT({ iss: 'test', aud: 'cairn', sub: 'job', ...claims })
        .setProtectedHeader({ alg: 'Ed25519' })
        .setExpirationTime('1h')
        .sign(privateKey),
  };
}
