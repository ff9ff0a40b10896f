// The credentials that a caller presents, in a form shared by all protocols.

import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { tokenFormOf } from './signed-tokens.js';

export interface Caller {
  /** The `Authorization` header, or its equivalent in another protocol. */
  readonly authorization: string | undefined;
  /** The IP address without the port; empty if the connection is closed. */
  readonly address: string;
  /** The account name that the verified TLS client certificate stands for. */
  readonly certificateName: string | undefined;
  /** For the audit log: the account of the tier that presents the credentials, and whether it does so on its own. */
  readonly via?: { readonly tier: string; readonly recheck?: true } | undefined;
}

export type Credentials =
  | { readonly scheme: 'bearer'; readonly token: string }
  | { readonly scheme: 'basic'; readonly name: string; readonly password: string };

/** Enough for any account's name, and less than a real token. */
const tokenlessCharactersMax = 128;

/** For tools that insist on a token. It is too short to be a password. */
export const placeholderToken = 'public';

/** Whether the header has an empty token or the placeholder, also as a password. It then counts as no credentials. */
export function lacksToken(authorization: string): boolean {
  if (authorization.length > tokenlessCharactersMax) return false;
  const [, scheme, value = ''] = /^(bearer|basic)(?: +(\S*))?\s*$/i.exec(authorization) ?? [];
  const token =
    scheme?.toLowerCase() === 'basic' ? /:(.*)$/s.exec(Buffer.from(value, 'base64').toString())?.[1] : value;
  return scheme !== undefined && (token === '' || token === placeholderToken);
}

/**
 * Parses `Bearer TOKEN` (RFC 6750) or `Basic BASE64` (RFC 7617). Throws `unauthenticated` for anything else. Many tools
 * send only Basic, so a token may take the place of the password. The token names its account, and the name is ignored.
 */
export function parseAuthorization(text: string): Credentials {
  const found = /^(bearer|basic) +(\S+)\s*$/i.exec(text.slice(0, accessLimits.credentialCharactersMax + 1));
  if (found === null || text.length > accessLimits.credentialCharactersMax) {
    throw new CairnError('unauthenticated', 'the Authorization header must be Bearer or Basic');
  }
  const value = found[2]!;
  if (found[1]!.toLowerCase() === 'bearer') return { scheme: 'bearer', token: value };
  const pair = Buffer.from(value, 'base64').toString();
  const colon = pair.indexOf(':');
  if (colon < 0) throw new CairnError('unauthenticated', 'Basic credentials must have the form name:password');
  const password = pair.slice(colon + 1);
  if (tokenFormOf(password) !== undefined) return { scheme: 'bearer', token: password };
  return { scheme: 'basic', name: pair.slice(0, colon), password };
}
