// The permission model. An account has roles, each role grants operations, and a token may be limited to some of them.
// `authorize` makes the decision for all protocols.

import { CairnError } from '../../base/errors.js';

/** `admin` covers managing accounts and the server. `node` covers calls between the nodes of a cluster. */
export const operations = ['read', 'write', 'delete', 'admin', 'node'] as const;
export type Operation = (typeof operations)[number];

export const roles = ['reader', 'writer', 'admin', 'node'] as const;
export type Role = (typeof roles)[number];

const operationsOfRole: Readonly<Record<Role, readonly Operation[]>> = {
  reader: ['read'],
  writer: ['read', 'write', 'delete'],
  admin: ['read', 'write', 'delete', 'admin'],
  node: ['read', 'write', 'delete', 'node'],
};

/** What a method or route requires of its caller: an operation, any account, or nothing. */
export type Permission = Operation | 'account' | 'public';

/** The revocable login or token with which a principal authenticated. */
export interface Session {
  readonly kind: 'login' | 'token';
  readonly id: string;
}

export interface Principal {
  /** The account's name; empty for the unrestricted and the anonymous principal. */
  readonly name: string;
  readonly roles: readonly Role[];
  readonly operations: ReadonlySet<Operation>;
  /** Undefined for a caller that presented a password or a certificate. */
  readonly session: Session | undefined;
  /** The caller presented a token that was restricted to some operations, and `admin` is not among them. */
  readonly isLimited?: boolean;
  /**
   * Distinguishes the account from a later one of the same name and, if the caller presented the password, from the
   * account after a password change. Undefined for callers without an account.
   */
  readonly accountStamp?: string;
  /** When the presented token expires, in Unix milliseconds, if it does. */
  readonly expiresAt?: number;
  /** Set if the authenticator has cached this principal: when its entry expires, in Unix milliseconds. */
  readonly cachedUntil?: number;
}

/** The principal of every caller on a server without accounts. */
export const unrestrictedPrincipal: Principal = {
  name: '',
  roles: [],
  operations: new Set(operations),
  session: undefined,
};

/** The principal of a request for something public, whose credentials are not checked. */
export const anonymousPrincipal: Principal = { name: '', roles: [], operations: new Set(), session: undefined };

/** All operations of the roles, in the order of `operations`. */
export function operationsOf(held: readonly Role[]): Operation[] {
  const granted = new Set(held.flatMap((role) => operationsOfRole[role]));
  return operations.filter((operation) => granted.has(operation));
}

/** Throws `permission_denied` unless the principal has the permission. */
export function authorize({ name, roles, operations: granted }: Principal, permission: Permission): void {
  if (permission === 'public' || permission === 'account' || granted.has(permission)) return;
  const holder = operationsOf(roles).includes(permission) ? 'this token of ' : '';
  throw new CairnError('permission_denied', `${holder}${JSON.stringify(name)} lacks the "${permission}" permission`);
}
