// Who makes a call, and what that caller may do. An account has roles; roles stand for operations; a token may be limited to
// some of them. `authorize` alone decides, for every face.

import { CairnError } from '../../base/errors.js';

/**
 * What can be done here: read, store, delete, manage accounts and the server, and what only the nodes of a cluster do to one
 * another.
 */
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

/** What a method or a route requires of its caller: the right to an operation, any account, or nothing. */
export type Permission = Operation | 'account' | 'public';

/** The login or the token that a principal was admitted with: both can be ended. */
export interface Session {
  readonly kind: 'login' | 'token';
  readonly id: string;
}

export interface Principal {
  /** The account's name; empty for `everybody` and `nobody`. */
  readonly name: string;
  readonly roles: readonly Role[];
  readonly operations: ReadonlySet<Operation>;
  /** Undefined for a caller that presented a password or a certificate. */
  readonly session: Session | undefined;
  /** The caller presented a token that was restricted to some operations, and `admin` is not among them. */
  readonly isLimited?: boolean;
  /**
   * Tells the account from a later one of the same name and, if the caller presented the password, from the account after a change
   * of password. Undefined for callers without an account.
   */
  readonly accountStamp?: string;
  /** Set if the authenticator has cached this principal: when its entry expires, in Unix milliseconds. */
  readonly cachedUntil?: number;
}

/** Every caller of a server without accounts. It may do everything. */
export const everybody: Principal = {
  name: '',
  roles: [],
  operations: new Set(operations),
  session: undefined,
};

/** A caller that was not asked for credentials, because what it wants is public. */
export const nobody: Principal = { name: '', roles: [], operations: new Set(), session: undefined };

/** All operations of the roles, in the order of `operations`. */
export function operationsOf(held: readonly Role[]): Operation[] {
  const granted = new Set(held.flatMap((role) => operationsOfRole[role]));
  return operations.filter((operation) => granted.has(operation));
}

/** `permission_denied` unless the principal may do what is needed. */
export function authorize({ name, operations: granted }: Principal, need: Permission): void {
  if (need === 'public' || need === 'account' || granted.has(need)) return;
  throw new CairnError('permission_denied', `this takes the right "${need}", which ${JSON.stringify(name)} has not`);
}
