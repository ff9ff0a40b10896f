// Accounts, logins and tokens as they lie in the metadata: their keys, and their values in JSON. The only secret among them is
// the signing key: passwords are stored as hashes, and the tokens that callers hold are signed, not stored. See docs/FORMATS.md.
//   auth/key                    the signing key, and earlier ones that are still good
//   auth/account/NAME           an account
//   auth/login/NAME/ID          a login: the family of tokens that began when a password was given
//   auth/token/NAME/ID          a lasting token
//   auth/child/NAME/KIND/ID/NAME2/ID2   the token ID2 of NAME2 ends with this login or token of NAME

import { type Static, Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { CairnError } from '../../base/errors.js';
import { textKey } from '../../meta/keys.js';
import { type Operation, operations, type Role, roles, type Session } from './principal.js';

const recordVersion = Type.Literal(1);
const milliseconds = Type.Integer({ minimum: 0 });

export const accountRecord = Type.Object({
  version: recordVersion,
  roles: Type.Array(Type.Unsafe<Role>(Type.Union(roles.map((role) => Type.Literal(role))))),
  /** Absent for an account that is used only with a certificate or with tokens. */
  passwordHash: Type.Optional(Type.String()),
  email: Type.String(),
  createdAt: milliseconds,
});

export const loginRecord = Type.Object({
  version: recordVersion,
  /** Which refresh token is the one that is valid, counted from 0. */
  turn: Type.Integer({ minimum: 0 }),
  createdAt: milliseconds,
  expiresAt: milliseconds,
});

export const tokenRecord = Type.Object({
  version: recordVersion,
  label: Type.String(),
  operations: Type.Array(Type.Unsafe<Operation>(Type.Union(operations.map((operation) => Type.Literal(operation))))),
  createdAt: milliseconds,
  /** Absent: it lasts until it is revoked. */
  expiresAt: Type.Optional(milliseconds),
  /** Its creator chose the operations, or was limited itself. */
  isLimited: Type.Optional(Type.Literal(true)),
  /** The login or token that it ends with. Absent: it is independent. */
  parent: Type.Optional(
    Type.Object({
      name: Type.String(),
      kind: Type.Union([Type.Literal('login'), Type.Literal('token')]),
      id: Type.String(),
    }),
  ),
  /** Only of a saved login: when the password was given for it. */
  passwordAt: Type.Optional(milliseconds),
});

export const keyRecord = Type.Object({
  version: recordVersion,
  key: Type.String(),
  /** The keys before this one, each valid until the time beside it. */
  earlier: Type.Optional(Type.Array(Type.Object({ key: Type.String(), until: milliseconds }))),
});

/** Times are in milliseconds of Unix time. */
export type AccountRecord = Static<typeof accountRecord>;
export type LoginRecord = Static<typeof loginRecord>;
export type TokenRecord = Static<typeof tokenRecord>;

type Schema = typeof accountRecord | typeof loginRecord | typeof tokenRecord | typeof keyRecord;

export const signingKeyKey = textKey('auth/key');
export const accountPrefix = textKey('auth/account/');

export function accountKey(name: string): Uint8Array {
  return textKey(`auth/account/${name}`);
}

/** The key of a login. Without an id: the prefix of all logins of the account. */
export function loginKey(name: string, id = ''): Uint8Array {
  return textKey(`auth/login/${name}/${id}`);
}

export function tokenKey(name: string, id = ''): Uint8Array {
  return textKey(`auth/token/${name}/${id}`);
}

/** A login or a token, with its account. */
export interface Credential extends Session {
  readonly name: string;
}

export function credentialKey({ name, kind, id }: Credential): Uint8Array {
  return kind === 'login' ? loginKey(name, id) : tokenKey(name, id);
}

/** The login or token whose record has this key; undefined for other keys. */
export function credentialOfKey(key: Uint8Array): Credential | undefined {
  const [, kind, name = '', id = ''] = Buffer.from(key).toString().split('/');
  return kind === 'login' || kind === 'token' ? { name, kind, id } : undefined;
}

/** The prefix of the links from one login or token, from all of one account, or from all there are. */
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

/**
 * Whether a token stands for a login. `cairn login` and the web UI of every release save a token as their login, and its label is
 * all that says so.
 */
export function isSavedLogin({ label, parent }: Pick<TokenRecord, 'label' | 'parent'>): boolean {
  return parent === undefined && (label === 'browser' || label.startsWith('login on '));
}

/** What follows a prefix that the key is known to have. */
export function keyRest(key: Uint8Array, prefix: Uint8Array): string {
  return Buffer.from(key.subarray(prefix.length)).toString();
}

/** The account that a key under `accountsPrefix` of the metadata belongs to; undefined for `auth/key`. */
export function accountOfKey(key: Uint8Array): string | undefined {
  return /^auth\/(?:account|login|token|child)\/([^/]+)/.exec(Buffer.from(key).toString())?.[1];
}

export function encodeRecord<S extends Schema>(_schema: S, record: Static<S>): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

/** `corrupt` for bytes that `encodeRecord` did not make. */
export function decodeRecord<S extends Schema>(schema: S, bytes: Uint8Array): Static<S> {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString());
  } catch {
    // Reported below, without the parser's message, which may quote a secret.
  }
  if (Value.Check(schema, value)) return value;
  throw new CairnError('corrupt', 'a record of the accounts cannot be read');
}

const namePattern = /^[a-z0-9][a-z0-9._@-]{0,63}$/;

/**
 * Whether an account may have this name: lower case, so that no two look alike, and without the colon that would split Basic
 * credentials or the slash that would split a key.
 */
export function isAccountName(name: string): boolean {
  return namePattern.test(name);
}
