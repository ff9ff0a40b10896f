// Verifies AWS Signature Version 4, in the Authorization header or in a presigned URL, and returns the token whose secret has
// signed the request. Whether that token is valid, and what it may read, is left to the authorizer.

import { createHmac, hash, timingSafeEqual } from 'node:crypto';
import type { Eventual } from '../../base/async/eventual.js';
import { type Clock, formatTime, parseTime } from '../../base/clock.js';
import { accessLimits } from '../../base/limits/access.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { s3KeysOf } from '../auth/s3-keys.js';
import type { SignedRequest } from '../http/dialect.js';
import { decodePart } from '../http/v1/api-route.js';
import { S3Error } from './s3-error.js';

/** Amazon's limits: for the difference between the clocks, and for the lifetime of a presigned URL. */
const skewMillisecondsMax = 15 * 60_000;
const presignedSecondsMax = 7 * 24 * 3600;

const algorithm = 'AWS4-HMAC-SHA256';
const emptyPayloadHash = hash('sha256', '');
const headerPattern = /^AWS4-HMAC-SHA256 +Credential=([^\s,]*), *SignedHeaders=([^\s,]*), *Signature=(\S*)$/;
const credentialPattern = /^([^/]+)\/((\d{8})\/[^/]{0,64}\/s3\/aws4_request)$/;
const createKeys = 'create keys with `cairn token create --s3`';

export interface SignatureDeps {
  readonly clock: Pick<Clock, 'now'>;
  /** See `SignedTokens.withClaims`. */
  tokensWithClaims(claims: string): Promise<readonly string[]>;
}

/** What a request states about its signature. */
interface Statement {
  /** `KEY_ID/DATE/REGION/s3/aws4_request` */
  readonly credential: string;
  readonly signedHeaders: string;
  readonly signature: string;
  /** As in `20260105T100000Z`. */
  readonly time: string;
  readonly payloadHash: string;
  /** Only a presigned URL has it. */
  readonly expires?: string;
}

/** Verifies the next signature of a body in chunks, which also covers the one before. Throws `SignatureDoesNotMatch`. */
export type VerifyChunk = (kind: 'chunk' | 'trailers', sha256: string, signature: string) => void;

/** What a verified signature says about its request's body. */
export interface SignedPayload extends Pick<Statement, 'payloadHash'> {
  readonly verifyChunk: VerifyChunk;
}

interface Signer {
  readonly authorization: string;
  readonly signingKey: Buffer;
}

export class SignatureCheck {
  /** By credential. Only a valid signature adds an entry. */
  readonly #signers = boundedMap<string, Signer>(accessLimits.credentialCacheCountMax);
  readonly #payloads = new WeakMap<SignedRequest, SignedPayload>();

  constructor(private readonly deps: SignatureDeps) {}

  /** Returns `Bearer TOKEN`, or undefined for a request without a signature. Throws `unauthenticated`. */
  authorizationOf(request: SignedRequest): Eventual<string | undefined> {
    const statement = statementOf(request);
    if (statement === undefined) return undefined;
    const { credential, signature, time } = statement;
    const { keyId, scope, timeStart } = parseCredential(credential);
    if (!time.startsWith(timeStart)) throw malformed('its credential is for another day than X-Amz-Date');
    checkTime(statement, this.deps.clock.now());
    const texts = canonicalRequests(request, statement).map(
      (canonical) => `${algorithm}\n${time}\n${scope}\n${hash('sha256', Buffer.from(canonical, 'latin1'))}`,
    );
    const given = Buffer.from(signature, 'hex');
    const hasSigned = ({ signingKey }: Signer) =>
      given.length === 32 && texts.some((text) => timingSafeEqual(hmac(signingKey, text), given));
    const accept = ({ authorization, signingKey }: Signer) => {
      if (request.method === 'GET' || request.method === 'HEAD') return authorization;
      refuseUnsignedHeaders(request, statement);
      const verifyChunk = chunkVerifier(signingKey, scope, statement);
      this.#payloads.set(request, { payloadHash: statement.payloadHash, verifyChunk });
      return authorization;
    };
    const known = this.#signers.get(credential);
    if (known !== undefined && hasSigned(known)) return accept(known);
    return this.#signersOf(keyId, scope).then((signers) => {
      const signer = signers.find(hasSigned);
      if (signer === undefined) {
        const causes =
          'the secret is wrong, a proxy has changed the host or the path, or the keys must be created again after a restore or a rotation';
        throw new S3Error('SignatureDoesNotMatch', `the signature is wrong: ${causes}`);
      }
      this.#signers.set(credential, signer);
      return accept(signer);
    });
  }

  /** Undefined unless `authorizationOf` has accepted the signature of this write. */
  payloadOf(request: SignedRequest): SignedPayload | undefined {
    return this.#payloads.get(request);
  }

  async #signersOf(keyId: string, scope: string): Promise<Signer[]> {
    const tokens = await this.deps.tokensWithClaims(keyId);
    if (tokens.length === 0) throw new S3Error('InvalidAccessKeyId', `the key id is not one of Cairn's: ${createKeys}`);
    return tokens.map((token) => ({
      authorization: `Bearer ${token}`,
      signingKey: scope.split('/').reduce(hmac, Buffer.from(`AWS4${s3KeysOf(token).secretAccessKey}`)),
    }));
  }
}

/** Remembers the last result, because a client repeats these texts in many requests. */
function repeated<T>(parse: (text: string) => T): (text: string) => T {
  let last: { readonly text: string; readonly result: T } | undefined;
  return (text) => {
    if (last?.text !== text) last = { text, result: parse(text) };
    return last.result;
  };
}

const parseCredential = repeated((credential) => {
  const [, keyId, scope, day] = credentialPattern.exec(credential) ?? [];
  if (keyId !== undefined && scope !== undefined) return { keyId, scope, timeStart: `${day}T` };
  throw malformed('its credential must have the form KEY_ID/DATE/REGION/s3/aws4_request');
});

const compactTime = repeated((time) => time.replace(/[-:]/g, ''));

const parseSignedAt = repeated((time) =>
  parseTime(time.replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z')),
);

const parseSignedHeaders = repeated((signedHeaders): ReadonlySet<string> => {
  const listed = signedHeaders.split(';');
  const names = new Set(listed);
  if (!names.has('host')) throw malformed('it must cover the Host header');
  // Repeating a long header would let a caller without credentials multiply the work.
  if (names.size < listed.length) throw malformed('it names a header twice');
  return names;
});

/** Otherwise the holder of a presigned URL could turn its upload into the copy of any object. */
function refuseUnsignedHeaders({ request }: SignedRequest, { signedHeaders }: Statement): void {
  const covered = parseSignedHeaders(signedHeaders);
  for (const name in request?.headers) {
    // The signature has the first of these in another place, and Amazon's CDN adds the second.
    if (name.startsWith('x-amz-') && !covered.has(name) && name !== 'x-amz-content-sha256' && name !== 'x-amz-cf-id')
      throw new S3Error('AccessDenied', `the signature must cover the header ${name}`);
  }
}

function chunkVerifier(signingKey: Buffer, scope: string, { time, signature }: Statement): VerifyChunk {
  let previous = signature;
  return (kind, sha256, given) => {
    const [suffix, hashes] = kind === 'chunk' ? ['PAYLOAD', `${emptyPayloadHash}\n${sha256}`] : ['TRAILER', sha256];
    const expected = hmac(signingKey, `${algorithm}-${suffix}\n${time}\n${scope}\n${previous}\n${hashes}`);
    if (!/^[\da-f]{64}$/.test(given) || !timingSafeEqual(expected, Buffer.from(given, 'hex')))
      throw new S3Error('SignatureDoesNotMatch', `the signature of the body's ${kind} is wrong`);
    previous = given;
  };
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

function statementOf(request: SignedRequest): Statement | undefined {
  const { query } = request;
  const header = request.header('authorization');
  if (header !== undefined) {
    const [, credential, signedHeaders = '', signature = ''] = headerPattern.exec(header) ?? [];
    if (credential === undefined) throw otherAlgorithm();
    const time = compactTime(request.header('x-amz-date') ?? formatTime(parseTime(request.header('date') ?? '') || 0));
    const payloadHash = request.header('x-amz-content-sha256') ?? emptyPayloadHash;
    return { credential, signedHeaders, signature, time, payloadHash };
  }
  if (!query.has('X-Amz-Algorithm') && !query.has('X-Amz-Signature') && !query.has('Signature')) return undefined;
  if (query.get('X-Amz-Algorithm') !== algorithm) throw otherAlgorithm();
  const field = (name: string) => query.get(`X-Amz-${name}`) ?? '';
  return {
    credential: field('Credential'),
    signedHeaders: field('SignedHeaders'),
    signature: field('Signature'),
    time: field('Date'),
    payloadHash: field('Content-Sha256') || 'UNSIGNED-PAYLOAD',
    expires: field('Expires'),
  };
}

function checkTime({ time, expires }: Statement, now: number): void {
  const signedAt = parseSignedAt(time);
  if (Number.isNaN(signedAt)) throw malformed('X-Amz-Date is invalid');
  if (signedAt - now > skewMillisecondsMax || (expires === undefined && now - signedAt > skewMillisecondsMax)) {
    const message = `the request was signed at ${formatTime(signedAt)}, but the server's time is ${formatTime(now)}`;
    throw new S3Error('RequestTimeTooSkewed', message);
  }
  if (expires === undefined) return;
  if (!/^\d+$/.test(expires) || Number(expires) > presignedSecondsMax)
    throw malformed(`X-Amz-Expires must be at most ${presignedSecondsMax} seconds`);
  const end = signedAt + 1000 * Number(expires);
  if (now > end) throw new S3Error('AccessDenied', `the URL has expired at ${formatTime(end)}`);
}

/**
 * The path has one canonical form, but some clients sign it as they send it. Both forms name the same key. A signature joins the
 * values of a repeated header with a comma, and Node with a comma and a space, which a single value may contain too.
 */
function canonicalRequests(request: SignedRequest, { signedHeaders, payloadHash }: Statement): string[] {
  const { method, path, query } = request;
  let lines = '';
  for (const name of parseSignedHeaders(signedHeaders)) {
    const value = (name === 'host' && request.header(':authority')) || request.header(name);
    lines += `${name}:${typeof value === 'string' ? value.trim() : ''}\n`;
  }
  if (/\t| {2}/.test(lines)) lines = lines.replace(/[ \t]+/g, ' ');
  const parameters = query.size === 0 ? '' : canonicalQuery(query);
  const canonicalPath = encodeKey(decodePart(path));
  const withLines = (headers: string) =>
    (canonicalPath === path ? [path] : [canonicalPath, path]).map(
      (form) => `${method}\n${form}\n${parameters}\n${headers}\n${signedHeaders}\n${payloadHash}`,
    );
  // The comma of an HTTP date follows the name of a day.
  return lines.includes(', ')
    ? [lines, lines.replace(/(?<!:[A-Z][a-z]{2}), /g, ',')].flatMap(withLines)
    : withLines(lines);
}

function canonicalQuery(query: URLSearchParams): string {
  return (
    [...query]
      .filter(([name]) => name !== 'X-Amz-Signature')
      // NUL sorts before every character of a name.
      .map(([name, value]) => `${uriEncode(name)}\0${uriEncode(value)}`)
      .sort()
      .join('&')
      .replaceAll('\0', '=')
  );
}

function uriEncode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** Percent-encodes all but the unreserved characters of RFC 3986 and the slash. */
export function encodeKey(key: string): string {
  return /^[\w./~-]*$/.test(key) ? key : uriEncode(key).replaceAll('%2F', '/');
}

function otherAlgorithm(): S3Error {
  return malformed(`it must be of version 4 (${algorithm}, or "s3v4"); ${createKeys}`);
}

function malformed(why: string): S3Error {
  return new S3Error('AuthorizationHeaderMalformed', `the signature is not accepted: ${why}`);
}
