// The metadata keys and JSON records of accounts, logins and tokens (docs/reference/formats.md). The signing key is the
// only secret here: passwords are stored as hashes, and tokens are signed rather than stored.
//   auth/key                    the signing key, and earlier ones that are still valid
//   auth/account/NAME           an account
//   auth/login/NAME/ID          a login: the family of tokens issued for one password check
//   auth/token/NAME/ID          a token. The IDs of short tokens follow the others, in the order of their expiry
//   auth/child/NAME/KIND/ID/NAME2/ID2   token ID2 of NAME2 is revoked with this login or token of NAME

import { type Static, Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { CairnError } from '../../base/errors.js';
import { textKey } from '../../meta/keys.js';
import { type Grant, grantOperations } from './grants.js';
import { type Operation, operations, type Role, roles, type Session } from './principal.js';

const recordVersion = Type.Literal(1);
const milliseconds = Type.Integer({ minimum: 0 });

const grants = Type.Array(
  Type.Unsafe<Grant>(
    Type.Object({
      namespace: Type.String(),
      operations: Type.Array(Type.Union(grantOperations.map((operation) => Type.Literal(operation)))),
    }),
  ),
);

export const accountRecord = Type.Object({
  version: recordVersion,
  roles: Type.Array(Type.Unsafe<Role>(Type.Union(roles.map((role) => Type.Literal(role))))),
  /** Absent for an account that is used only with a certificate or with tokens. */
  passwordHash: Type.Optional(Type.String()),
  /** They add to the roles, so a release that ignores them allows less. */
  grants: Type.Optional(grants),
  email: Type.String(),
  createdAt: milliseconds,
});

export const loginRecord = Type.Object({
  version: recordVersion,
  /** The sequence number of the one valid refresh token, starting at 0. */
  turn: Type.Integer({ minimum: 0 }),
  createdAt: milliseconds,
  expiresAt: milliseconds,
});

export const tokenRecord = Type.Object({
  version: recordVersion,
  label: Type.String(),
  operations: Type.Array(Type.Unsafe<Operation>(Type.Union(operations.map((operation) => Type.Literal(operation))))),
  /** As in an account. `account` stands for all that the account has at the time of use. */
  grants: Type.Optional(Type.Union([grants, Type.Literal('account')])),
  createdAt: milliseconds,
  /** Absent if the token never expires. */
  expiresAt: Type.Optional(milliseconds),
  /** Set if its creator chose the operations, or was itself limited. */
  isLimited: Type.Optional(Type.Literal(true)),
  /** The login or token with which it is revoked. Absent for an independent token. */
  parent: Type.Optional(
    Type.Object({
      name: Type.String(),
      kind: Type.Union([Type.Literal('login'), Type.Literal('token')]),
      id: Type.String(),
    }),
  ),
  /** For a saved login: when the password was last verified. */
  passwordAt: Type.Optional(milliseconds),
});

export const signingKeyRecord = Type.Object({
  version: recordVersion,
  key: Type.String(),
  /** Previous keys, each valid until its `until`. */
  earlier: Type.Optional(Type.Array(Type.Object({ key: Type.String(), until: milliseconds }))),
});

/** Times are milliseconds since the Unix epoch. */
export type AccountRecord = Static<typeof accountRecord>;
export type LoginRecord = Static<typeof loginRecord>;
export type TokenRecord = Static<typeof tokenRecord>;

type Schema = typeof accountRecord | typeof loginRecord | typeof tokenRecord | typeof signingKeyRecord;

export const signingKeyKey = textKey('auth/key');
export const accountPrefix = textKey('auth/account/');

export function accountKey(name: string): Uint8Array {
  return textKey(`auth/account/${name}`);
}

/** Without `id`, returns the prefix of all the account's logins. */
export function loginKey(name: string, id = ''): Uint8Array {
  return textKey(`auth/login/${name}/${id}`);
}

export function tokenKey(name: string, id = ''): Uint8Array {
  return textKey(`auth/token/${name}/${id}`);
}

/** Follows the hex digits of all other IDs. */
export const shortIdStart = 's';

/** How the ID of a short token begins. `expiresAt` is in Unix milliseconds. */
export function shortIdPrefix(expiresAt: number): string {
  return (
    shortIdStart +
    Math.floor(expiresAt / 1000)
      .toString(16)
      .padStart(9, '0')
  );
}

export function isShortToken({ id }: Pick<Session, 'id'>): boolean {
  return id.startsWith(shortIdStart);
}

/** A login or a token, with its account. */
export interface Credential extends Session {
  readonly name: string;
}

export function credentialKey({ name, kind, id }: Credential): Uint8Array {
  return kind === 'login' ? loginKey(name, id) : tokenKey(name, id);
}

/** The inverse of `credentialKey`; undefined for other keys. */
export function credentialOfKey(key: Uint8Array): Credential | undefined {
  const [, kind, name = '', id = ''] = Buffer.from(key).toString().split('/');
  return kind === 'login' || kind === 'token' ? { name, kind, id } : undefined;
}

/** The prefix of the child links of one credential, of one account, or of all accounts. */
export function childrenPrefix(of?: Credential | string): Uint8Array {
  if (of === undefined) return textKey('auth/child/');
  return textKey(typeof of === 'string' ? `auth/child/${of}/` : `auth/child/${of.name}/${of.kind}/${of.id}/`);
}

export function childKey(parent: Credential, name: string, id: string): Uint8Array {
  return Buffer.concat([childrenPrefix(parent), textKey(`${name}/${id}`)]);
}

/** The inverse of `childKey`. */
export function linkOfKey(key: Uint8Array): { readonly parent: Credential; readonly child: Credential } {
  const [name = '', kind, id = '', childName = '', childId = ''] = keyRest(key, childrenPrefix()).split('/');
  return {
    parent: { name, kind: kind === 'login' ? kind : 'token', id },
    child: { name: childName, kind: 'token', id: childId },
  };
}

/** The ID of the short token whose record, or link from its parent, has this key. */
export function shortIdOfKey(key: Uint8Array): string | undefined {
  const id = /^auth\/(?:token|child)\/.*\/(\w+)$/.exec(Buffer.from(key).toString())?.[1];
  return id !== undefined && isShortToken({ id }) ? id : undefined;
}

/** Whether a token is a saved login of `cairn login` or the web UI. Only its label shows that. */
export function isSavedLogin({ label, parent }: Pick<TokenRecord, 'label' | 'parent'>): boolean {
  return parent === undefined && (label === 'browser' || label.startsWith('login on '));
}

/** Strips a prefix that the key is known to have. */
export function keyRest(key: Uint8Array, prefix: Uint8Array): string {
  return Buffer.from(key.subarray(prefix.length)).toString();
}

/** The account that a key under `accountsPrefix` belongs to; undefined for `auth/key`. */
export function accountOfKey(key: Uint8Array): string | undefined {
  return /^auth\/(?:account|login|token|child)\/([^/]+)/.exec(Buffer.from(key).toString())?.[1];
}

export function encodeRecord<S extends Schema>(_schema: S, record: Static<S>): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

/** Throws `corrupt` if the bytes do not match the schema. */
export function decodeRecord<S extends Schema>(schema: S, bytes: Uint8Array): Static<S> {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString());
  } catch {
    // Reported below, without the parser's message, which may quote a secret.
  }
  if (Value.Check(schema, value)) return value;
  throw new CairnError('corrupt', 'an account record is unreadable');
}

const namePattern = /^[a-z0-9][a-z0-9._@-]{0,63}$/;

/** Lower case, so that no two names look alike; no colon (Basic credentials) and no slash (metadata keys). */
export function isAccountName(name: string): boolean {
  return namePattern.test(name);
}
