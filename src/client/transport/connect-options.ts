// Client options: credentials, TLS, timeouts, retries and compression.

import { CairnError } from '../../base/errors.js';
import { requireCertificate } from '../../base/network/require-certificate.js';

export type TokenFunction = () => string | Promise<string>;

export interface Credentials {
  /** An access token, from a login or from `createToken`. A function is asked for another when its token expires or is refused. */
  readonly token?: string | TokenFunction | undefined;
  /** The user name for password authentication, as an alternative to a token. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The CA bundle (PEM) for verifying an https server. Replaces the default CAs. */
  readonly ca?: string | Uint8Array | undefined;
  /** The client certificate (PEM) for mutual TLS. `key` is its private key. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
}

export interface Timeouts {
  /** The connect timeout; 5 seconds by default. */
  readonly connectTimeoutMilliseconds?: number | undefined;
  /** The idle timeout of a call; 30 seconds by default. */
  readonly timeoutMilliseconds?: number | undefined;
  /** How many times an idempotent call is retried after it has failed at every address. */
  readonly retryCount?: number | undefined;
  /** The initial retry delay. Retries use exponential backoff with jitter, up to 10 seconds. */
  readonly retryIntervalMilliseconds?: number | undefined;
}

export const compressionModes = ['auto', 'always', 'never'] as const;
export type CompressionMode = (typeof compressionModes)[number];

/** The bytes that a client has moved, after compression and including retries. TLS and most framing are not counted. */
export interface Traffic {
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

export interface ConnectOptions extends Credentials, Timeouts {
  /** The idle timeout of blob transfers and long-running calls; 5 minutes by default. */
  readonly streamTimeoutMilliseconds?: number | undefined;
  /**
   * When to use zstd. `auto`, the default, uses it while the link is measured to be slow. `false` means `never`. `true`
   * means `auto`, with gzip for all calls that carry names and text.
   */
  readonly compression?: CompressionMode | boolean | undefined;
  /** `false` turns delta transfers off: content is always sent and fetched whole. */
  readonly delta?: boolean | undefined;
  /** For backups and similar jobs: a cache counts this client's reads and lookups of blobs as no use, and leases none. */
  readonly background?: boolean | undefined;
}

/**
 * Builds the `authorization` header, except for a token function. Throws `invalid_argument` if `user` has no password or
 * contains a colon.
 */
export function authorizationOf({ token, user, password }: Credentials): string | undefined {
  if (typeof token === 'function') return undefined;
  if (token !== undefined && typeof token !== 'string')
    throw new CairnError('invalid_argument', 'token must be a string, or a function that returns one');
  // A token read from a file usually ends with a newline.
  if (token !== undefined) return `Bearer ${token.trim()}`;
  if (user === undefined) return undefined;
  if (password === undefined) throw new CairnError('invalid_argument', `no password was given for ${user}`);
  if (user.includes(':')) throw new CairnError('invalid_argument', 'an account name must not contain a colon');
  return `Basic ${new TextEncoder().encode(`${user}:${password}`).toBase64()}`;
}

/** Converts the credentials to Node's TLS options. Throws `invalid_argument` for a `ca` without a certificate. */
export function tlsOptions({ ca, cert, key }: Credentials) {
  return {
    ...(ca !== undefined && { ca: requireCertificate(asText(ca), 'ca') }),
    ...(cert !== undefined && { cert: asText(cert) }),
    ...(key !== undefined && { key: asText(key) }),
  };
}

function asText(pem: string | Uint8Array): string {
  return typeof pem === 'string' ? pem : new TextDecoder().decode(pem);
}
