// A server address. Behind a proxy it may include a path prefix.

import { CairnError } from '../../base/errors.js';

export interface Address {
  /** `http://HOST:PORT`, or https. */
  readonly origin: string;
  readonly host: string;
  readonly isTls: boolean;
  /** The path prefix: empty, or for example `/store`. */
  readonly prefix: string;
  /** The forward proxy through which Node reaches the server. Messages name only its host: the URL may have a password. */
  readonly proxy?: { readonly url: URL; readonly host: string };
  /** Whether the client presents a certificate to it. */
  readonly hasClientCertificate?: boolean;
}

/** Parses `HOST:PORT` or a URL. Throws `invalid_argument` for anything else. */
export function addressOf(text: string): Address {
  const url = text.includes('://') ? text : `http://${text}`;
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed === undefined || !/^https?:$/.test(parsed.protocol)) {
    throw new CairnError(
      'invalid_argument',
      `${JSON.stringify(text)} is not a server address: expected http://HOST:PORT`,
    );
  }
  const { origin, host, protocol, pathname, username, password } = parsed;
  // Credentials in the URL would be silently dropped, and all calls would be anonymous.
  if (username !== '' || password !== '') {
    throw new CairnError('invalid_argument', `the address of ${host} must not contain a user name or password`);
  }
  return { origin, host, isTls: protocol === 'https:', prefix: pathname.replace(/\/+$/, '') };
}

/** Names the server in a message about its connection. */
export function hostAndProxyOf({ host, proxy }: Address): string {
  return proxy === undefined ? host : `${host} (through the proxy ${proxy.host})`;
}

export function urlOf({ origin, prefix }: Address): string {
  return origin + prefix;
}
