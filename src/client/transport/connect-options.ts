// How a client identifies itself to a server, how it verifies the server, and how patient it is.

import { CairnError } from '../../base/errors.js';

export interface Credentials {
  /** An access token: from a login, or one that was made to last. */
  readonly token?: string | undefined;
  /** An account's name and password, instead of a token. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** Authorities to trust for an https server, in PEM, instead of the usual ones. */
  readonly ca?: string | Uint8Array | undefined;
  /** The client's own certificate and its key, in PEM, for servers that ask for one. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
}

export interface Timeouts {
  /** How long a connection may take; five seconds by default. */
  readonly connectTimeoutMilliseconds?: number | undefined;
  /** How long a server may be silent; half a minute by default. */
  readonly timeoutMilliseconds?: number | undefined;
  /** How often a call that failed at every address is repeated, if it may be made twice. */
  readonly retryCount?: number | undefined;
  /** The pause before the first repetition; it doubles up to ten seconds. */
  readonly retryIntervalMilliseconds?: number | undefined;
}

export interface ConnectOptions extends Credentials, Timeouts {
  /** How long a server may be silent while blobs travel, or while it has much to look at; five minutes by default. */
  readonly streamTimeoutMilliseconds?: number | undefined;
  /** Send gzip, and ask for it, in calls that carry names and text; never for blobs. Off by default. */
  readonly compression?: boolean | undefined;
}

/** The `authorization` of every call. Throws `invalid_argument` for a name without a password, or with a colon. */
export function authorizationOf({ token, user, password }: Credentials): string | undefined {
  // A token that was read from a file ends with a line break.
  if (token !== undefined) return `Bearer ${token.trim()}`;
  if (user === undefined) return undefined;
  if (password === undefined) throw new CairnError('invalid_argument', `there is no password for ${user}`);
  if (user.includes(':')) throw new CairnError('invalid_argument', 'an account name has no colon');
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

/** The part that Node's TLS understands. */
export function tlsOptions({ ca, cert, key }: Credentials) {
  return {
    ...(ca !== undefined && { ca: asText(ca) }),
    ...(cert !== undefined && { cert: asText(cert) }),
    ...(key !== undefined && { key: asText(key) }),
  };
}

function asText(pem: string | Uint8Array): string {
  return typeof pem === 'string' ? pem : new TextDecoder().decode(pem);
}
