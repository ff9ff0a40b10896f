// Reads the TOML file of `--oidc`. A mistake in it could admit strangers, so anything unknown or too wide is refused.

import { createPublicKey } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { type Static, Type } from '@sinclair/typebox';
import { Value, ValueErrorType } from '@sinclair/typebox/value';
import { InvalidArgumentError } from 'commander';
import type { JSONWebKeySet } from 'jose';
import { parse } from 'smol-toml';
import { checkedGrants } from '../../api/auth/grants.js';
import {
  type IssuerRule,
  type IssuerSettings,
  isTrustedUrl,
  placeholder,
} from '../../api/auth/oidc/issuer-settings.js';
import { namesOwner, ownerClaimsOf } from '../../api/auth/oidc/rule-owner.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { decodeText } from '../../base/text/decode-text.js';
import { parseDuration } from '../command/duration.js';
import { escapeInvisible, readToml } from './config-file.js';

const strict = { additionalProperties: false };
const texts = Type.Record(Type.String(), Type.String({ minLength: 1 }), { minProperties: 1 });
const ruleTable = Type.Object({ claims: texts, grants: texts }, strict);
/** The lifetime of a token that was created with an OIDC token, unless the issuer's settings give another. */
const exchangedTokenSeconds = 3600;
const exchangedTokenSecondsMax = 24 * 3600;
const issuerTable = Type.Object(
  {
    url: Type.String(),
    audience: Type.String({ minLength: 1 }),
    'token-lifetime': Type.Optional(Type.String()),
    jwks: Type.Optional(Type.String({ minLength: 1 })),
    rule: Type.Array(ruleTable, { minItems: 1 }),
  },
  strict,
);
const fileTable = Type.Object({ issuer: Type.Array(issuerTable, { minItems: 1 }) }, strict);

/** Throws `invalid_argument` with the place of the first mistake. */
export function readOidcFile(path: string): IssuerSettings[] {
  const table: unknown = parse(readToml(path));
  return within(path, () => {
    const errors = [...Value.Errors(fileTable, table)];
    // A misspelled key also looks like a missing one.
    const wrong = errors.find(({ type }) => type === ValueErrorType.ObjectAdditionalProperties) ?? errors[0];
    if (wrong !== undefined) {
      const place = wrong.path.slice(1).replace(/\/(\d+)/g, (_, index: string) => ` ${Number(index) + 1}`);
      throw invalid(`${place.replaceAll('/', ': ').replaceAll('~1', '/')}: ${wrong.message.toLowerCase()}`);
    }
    const { issuer: issuers } = table as Static<typeof fileTable>;
    if (new Set(issuers.map(({ url }) => url)).size < issuers.length) throw invalid('two issuers have the same url');
    return issuers.map((issuer, index) => within(`issuer ${index + 1}`, () => issuerOf(issuer, dirname(path))));
  });
}

function issuerOf(
  { url, audience, rule, jwks, 'token-lifetime': lifetime }: Static<typeof issuerTable>,
  directory: string,
): IssuerSettings {
  if (jwks === undefined && !isTrustedUrl(url))
    throw invalid(`url must start with https://, got ${JSON.stringify(url)}`);
  const tokenSeconds = lifetime ? within('token-lifetime', () => parseDuration(lifetime)) : exchangedTokenSeconds;
  if (tokenSeconds > exchangedTokenSecondsMax) throw invalid('token-lifetime must be at most 24h');
  return {
    url,
    audience,
    tokenSeconds,
    rules: rule.map((each, index) => within(`rule ${index + 1}`, () => ruleOf(url, each))),
    ...(jwks !== undefined && { jwks: within('jwks', () => keysOf(jwks, directory)) }),
  };
}

/** Returns a URL as it is, and reads a file. */
function keysOf(source: string, directory: string): JSONWebKeySet | string {
  if (isTrustedUrl(source)) return source;
  if (source.includes('://')) throw invalid(`expected a file or an https:// URL, got ${JSON.stringify(source)}`);
  const path = resolve(directory, source);
  try {
    const stats = statSync(path);
    if (!stats.isFile() || stats.size > accessLimits.issuerResponseBytesMax)
      throw new Error('it is too long, or no regular file');
    const { keys } = JSON.parse(decodeText(readFileSync(path))) as JSONWebKeySet;
    if (!Array.isArray(keys) || keys.length === 0) throw new Error('it has no list of "keys"');
    if (keys.some((key) => key.d !== undefined)) throw new Error('it has a private key');
    for (const key of keys) createPublicKey({ key: { ...key }, format: 'jwk' });
    return { keys };
  } catch (error) {
    // The parser's message would quote the file, which may be a secret.
    const cause = error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message;
    throw invalid(`${path} is not a set of public JSON Web Keys: ${cause}`);
  }
}

function ruleOf(url: string, { claims, grants }: Static<typeof ruleTable>): IssuerRule {
  const patterns = Object.values(claims);
  const ownerClaims = ownerClaimsOf(url);
  if (ownerClaims !== undefined && !namesOwner(url, claims)) {
    throw invalid(
      `it would match anyone's jobs: name your repository or organization in one of ${ownerClaims.join(', ')}`,
    );
  }
  const namesIn = (text: string) => [...text.matchAll(placeholder)].map(([, name]) => `{${name}}`);
  const names = patterns.flatMap(namesIn);
  if (new Set(names).size < names.length) throw invalid('its claims use a placeholder twice');
  const listed = Object.entries(grants).map(([namespace, text]) => {
    const unknown = namesIn(namespace).find((name) => !names.includes(name));
    if (unknown !== undefined) throw invalid(`none of its claims has the placeholder ${unknown}`);
    return { namespace, operations: text.split(',').map((operation) => operation.trim()) };
  });
  const checked = checkedGrants(
    listed.map((grant) => ({ ...grant, namespace: grant.namespace.replace(placeholder, 'x') })),
  );
  return { claims, grants: checked.map((grant, index) => ({ ...grant, namespace: listed[index]!.namespace })) };
}

/** Adds the place to the errors of `work`. */
function within<T>(place: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof CairnError || error instanceof InvalidArgumentError)) throw error;
    throw invalid(`${place}: ${escapeInvisible(error.message)}`);
  }
}

function invalid(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
