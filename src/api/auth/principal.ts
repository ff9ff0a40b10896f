// The permission model. An account has roles, which allow operations on the whole store, and grants, which allow them in
// namespaces. A token may have less. `authorize` and `authorizeName` make the decisions for all protocols.

import { CairnError, type ErrorSubject } from '../../base/errors.js';
import { matchedNamespace, type NamespaceSettings } from '../../base/names/namespace.js';
import type { AuditedCaller } from '../common/call-log.js';
import {
  allows,
  allowsAnywhere,
  type DataOperation,
  type Grant,
  type GrantOperation,
  type NameUse,
  namespacesOf,
  widened,
} from './grants.js';
import type { Claims } from './oidc/issuer-settings.js';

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

/**
 * What a method or route requires of its caller: an operation on the whole store, any account, or nothing. With a suffix,
 * the operation in any namespace is enough, and `cache` passes for `write`:
 *
 * - `:blob` reaches blobs only by their full digests.
 * - `:name` reaches names. Its handler must call `authorizeName` for each, or list only what `namespacesOf` allows.
 * - `:report` is like `:name`, but needs credentials even for a public namespace: it is expensive or open-ended, or shows
 *   unfinished uploads.
 * - `:metrics` is like `:report`, but needs no metadata.
 *
 * `resume:name` is like `read:report`, but also admits writers, which need the offsets of their uploads. A public namespace
 * gives no `read:blob`. It gives `fetch:blob`, whose handler must call `authorizeBlobs` for each digest. `transfer:blob` reaches
 * no blob, and admits readers and writers.
 */
export type Permission =
  | Operation
  | `${DataOperation | 'resume'}:name`
  | `${'read' | 'fetch' | 'write' | 'transfer'}:blob`
  | `read:${'report' | 'metrics'}`
  | 'account'
  | 'public';

/** The revocable login or token with which a principal authenticated. */
export interface Session {
  readonly kind: 'login' | 'token';
  readonly id: string;
}

/** What changed rules need to know of an OIDC caller. Tokens and links carry it under these property names. */
interface OidcJob {
  readonly issuer: string;
  readonly audience: string;
  readonly claims: Claims;
  /** When the OIDC token was exchanged, in Unix milliseconds. */
  readonly exchangedAt?: number;
}

export interface Principal extends AuditedCaller {
  /** The account's name, or `oidc:` and the subject. Empty for a caller without credentials. */
  readonly name: string;
  readonly roles: readonly Role[];
  /** The operations on the whole store. */
  readonly operations: ReadonlySet<Operation>;
  /** What the caller may do in namespaces, in addition. */
  readonly grants?: readonly Grant[] | undefined;
  /** The caller reads only because a namespace is public, so a digest is no capability for it. */
  readonly isPublicOnly?: true | undefined;
  /** The settings of namespaces that concern the caller, by name. They reach workers and tiers this way. */
  readonly settings?: readonly NamespaceSettings[] | undefined;
  /** Identifies the issuer of an OIDC caller, and its settings. */
  readonly issuerStamp?: string;
  /** Undefined also for the tokens and links of 0.3.0, which end when their issuer's settings change. */
  readonly job?: OidcJob | undefined;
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
  /** Some rights changed during the lookup of this principal, so a write must confirm it. */
  readonly mayBeOutdated?: true;
  /** The login or token with which an expiring token is revoked, and when that expires. */
  readonly parent?: (Session & { readonly name: string; readonly expiresAt?: number | undefined }) | undefined;
  /** Set by `forRequest`: the principal that was admitted, and the rights that the request has used since. */
  readonly call?: { readonly admitted: Principal; readonly uses: NameUse[] } | undefined;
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

const operationsOfPermissions = {
  'read:blob': 'read',
  'fetch:blob': 'read',
  'transfer:blob': 'read',
  'read:name': 'read',
  'resume:name': 'read',
  'read:report': 'read',
  'read:metrics': 'read',
  'write:blob': 'write',
  'write:name': 'write',
  'delete:name': 'delete',
} as const;

const isForNamespaces = (permission: Permission) => permission in operationsOfPermissions;

/** The permission without its suffix. */
export function operationOf(permission: Permission): Operation | 'account' | 'public' {
  return (operationsOfPermissions as Record<string, DataOperation>)[permission] ?? (permission as Operation);
}

/** Whether the caller presented no credentials to a server with accounts. */
export function isAnonymous({ name, operations: granted }: Principal): boolean {
  return name === '' && granted.size === 0;
}

/** Whether the caller presented a signed link. */
export function isLink(caller: Pick<Principal, 'credential'> | undefined): boolean {
  return caller?.credential?.startsWith('link:') === true;
}

const anonymousPermissions: readonly Permission[] = ['read:name', 'read:blob', 'fetch:blob', 'transfer:blob'];

/** Throws `permission_denied` unless the principal has the permission, or `unauthenticated` if it is anonymous. */
export function authorize(principal: Principal, permission: Permission): void {
  const operation = operationOf(permission);
  if (operation === 'public' || (operation !== 'account' && principal.operations.has(operation))) return;
  if (principal.isPublicOnly && permission === 'read:blob') throw privateBlobRefusal(principal);
  if (isAnonymous(principal) && !anonymousPermissions.includes(permission)) throw noCredentials();
  if (operation === 'account') return;
  const isGranted = allowsAnywhere(principal, operation === 'write' ? 'cache' : (operation as DataOperation));
  if (isGranted && isForNamespaces(permission)) return;
  if (permission === 'resume:name' && allowsAnywhere(principal, 'write')) return;
  if (permission === 'transfer:blob' && allowsAnywhere(principal, 'cache')) return;
  throw refusal(principal, operation, isGranted ? ' for the whole store' : '');
}

/** The principal for one request. Where names matter, it is a copy that records those that the request uses, and its logged writes. */
export function forRequest(admitted: Principal, permission: Permission): Principal {
  if (admitted === unrestrictedPrincipal || admitted === anonymousPrincipal || permission.endsWith(':blob'))
    return admitted;
  const call = { admitted, uses: [] };
  const isLogged = admitted.settings?.some(({ logsWrites }) => logsWrites);
  return isLogged ? { call, writes: new Set(), ...admitted } : { call, ...admitted };
}

/**
 * Throws like `authorizeName` unless `current` has the permission, and every right that the request has used. Otherwise gives the
 * request these rights, for the names that have yet to arrive.
 */
export function applyCurrentRights(request: Principal, permission: Permission, current: Principal): void {
  authorize(current, permission);
  if (request.call === undefined) return;
  for (const { operation, name } of request.call.uses) {
    if (name === '') authorize(current, widened(operation));
    else if (!allows(current, operation, name)) throw nameRefusal(current, operation, name);
  }
  const { operations: granted, grants, isPublicOnly, settings } = current;
  Object.assign(request, { operations: granted, grants, isPublicOnly, settings });
}

/** Like `authorize`, for an operation on one name. `logged` is what the audit log calls the target of a write. */
export function authorizeName(principal: Principal, operation: GrantOperation, name: string, logged = name): void {
  if (!allows(principal, operation, name)) throw nameRefusal(principal, operation, name);
  if (principal.writes && widened(operation) === 'write' && logsWrite(principal, operation, name))
    principal.writes.add(logged);
  if (operation !== 'delete' || principal.operations.has('admin')) return;
  if (!principal.settings?.some((each) => each.isWriteOnce && matchedNamespace(each, name) !== undefined)) return;
  const message = `${JSON.stringify(name)} is in a write-once namespace, where only an admin can delete`;
  throw new CairnError('permission_denied', message, { subject: subjectOf(principal) });
}

function nameRefusal(principal: Principal, operation: GrantOperation, name: string): CairnError {
  const narrower = operation === 'cache' ? ' (a "cache" grant is enough)' : '';
  return refusal(principal, widened(operation), ` for ${JSON.stringify(name)}${narrower}`);
}

/** A write to a folder also reaches the namespaces below it. */
function logsWrite({ settings = [] }: Principal, operation: GrantOperation, name: string): boolean {
  const isFolder = operation === 'write' && (name === '' || name.endsWith('/'));
  return settings.some(
    (each) => each.logsWrites && (matchedNamespace(each, name) || (isFolder && each.namespace.startsWith(name))),
  );
}

/** Names the caller in an error that refuses it. */
export function subjectOf({ name, credential, run }: Pick<Principal, 'name' | 'credential' | 'run'>): ErrorSubject {
  return { kind: 'account', id: name, credential, run };
}

/** Whether some namespace is write-once, and the caller may not delete its data. */
export function isBoundByWriteOnce({ operations: granted, settings }: Principal): boolean {
  return !granted.has('admin') && settings?.some(({ isWriteOnce }) => isWriteOnce) === true;
}

/** Whether `authorizeName` may refuse or log. */
export function needsName({ operations: granted, settings, writes }: Principal, operation: DataOperation): boolean {
  if (operation === 'write' && writes !== undefined) return true;
  return !granted.has(operation) || (operation === 'delete' && settings !== undefined);
}

export function noCredentials(): CairnError {
  return new CairnError('unauthenticated', 'this server requires credentials');
}

export function privateBlobRefusal(
  principal: Principal,
  rule = 'a public namespace opens only its files, trees and keys, unless the server has --public-blobs',
): CairnError {
  if (isAnonymous(principal))
    return new CairnError('unauthenticated', `this read by digest requires credentials: ${rule}`, {
      reason: 'not_public',
    });
  const message = `${JSON.stringify(principal.name)} lacks the "read" permission for this read by digest: ${rule}`;
  return new CairnError('permission_denied', message, { subject: subjectOf(principal), reason: 'not_public' });
}

function refusal(principal: Principal, operation: Operation, target: string): CairnError {
  // Many clients send their credentials only when they are challenged.
  if (isAnonymous(principal)) return noCredentials();
  const { name, roles } = principal;
  const holder = principal.isLimited || operationsOf(roles).includes(operation) ? 'this token of ' : '';
  const own =
    target === ''
      ? []
      : namespacesOf({ operations: principal.operations, grants: principal.grants }, operation as DataOperation)!;
  const hint = own.length === 0 ? '' : `; it has that only in ${own.join(', ')}`;
  const message = `${holder}${JSON.stringify(name)} lacks the "${operation}" permission${target}${hint}`;
  return new CairnError('permission_denied', message, { subject: subjectOf(principal) });
}
