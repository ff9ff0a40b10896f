// The check of every option that names a CA. With an empty bundle, Node would trust the public CAs instead.

import { CairnError } from '../errors.js';

/** Returns `pem`, or throws `invalid_argument` that names `source`, a path or an option. */
export function requireCertificate(pem: string, source: string): string {
  if (/-----END [A-Z\d ]*CERTIFICATE-----/.test(pem)) return pem;
  throw new CairnError('invalid_argument', `${source} has no certificate`);
}
