// Converts accounts and tokens to and from their messages. Password hashes are never included.

import { CairnError } from '../../../base/errors.js';
import {
  type Grant as WireGrant,
  Operation as WireOperation,
  Role as WireRole,
} from '../../../gen/cairn/v1/account_service_pb.js';
import type { Account, LongLivedToken } from '../../auth/account-store.js';
import { checkedGrants, type Grant } from '../../auth/grants.js';
import type { Operation, Role } from '../../auth/principal.js';

const wireRoles: Readonly<Record<Role, WireRole>> = {
  reader: WireRole.READER,
  writer: WireRole.WRITER,
  admin: WireRole.ADMIN,
  node: WireRole.NODE,
};

const wireOperations: Readonly<Record<Operation, WireOperation>> = {
  read: WireOperation.READ,
  write: WireOperation.WRITE,
  delete: WireOperation.DELETE,
  admin: WireOperation.ADMIN,
  node: WireOperation.NODE,
};

const wireGrantOperations = { ...wireOperations, cache: WireOperation.CACHE };

export function toUserMessage(account: Pick<Account, 'name' | 'roles' | 'grants' | 'email' | 'createdAt'>) {
  const { name, roles, grants, email, createdAt } = account;
  return {
    username: name,
    roles: roles.map((role) => wireRoles[role]),
    grants: toWireGrants(grants),
    email,
    createdAtMs: BigInt(createdAt),
  };
}

export function toTokenMessage({ id, label, operations, createdAt, expiresAt, parent, grants }: LongLivedToken) {
  const message = {
    id,
    label,
    parentId: parent?.id ?? '',
    operations: toWireOperations(operations),
    grants: grants === 'account' ? [] : toWireGrants(grants),
    createdAtMs: BigInt(createdAt),
  };
  return expiresAt === undefined ? message : { ...message, expiresAtMs: BigInt(expiresAt) };
}

export function toWireOperations(operations: Iterable<Operation>): WireOperation[] {
  return Array.from(operations, (operation) => wireOperations[operation]);
}

/** Throws `invalid_argument` for unknown values. */
export function fromWireOperations(numbers: readonly WireOperation[]): Operation[] {
  return numbers.map((number) => named(wireOperations, number, 'an operation'));
}

export function toWireGrants(grants: readonly Grant[] = []) {
  return grants.map(({ namespace, operations }) => ({
    namespace,
    operations: operations.map((each) => wireGrantOperations[each]),
  }));
}

/** Throws `invalid_argument` for an invalid grant. */
export function fromWireGrants(grants: readonly Pick<WireGrant, 'namespace' | 'operations'>[]): Grant[] {
  return checkedGrants(
    grants.map(({ namespace, operations }) => ({
      namespace,
      operations: operations.map((each) => named(wireGrantOperations, each, 'an operation')),
    })),
  );
}

export function fromWireRoles(numbers: readonly WireRole[]): Role[] {
  return numbers.map((number) => named(wireRoles, number, 'a role'));
}

function named<Name extends string>(table: Readonly<Record<Name, number>>, number: number, what: string): Name {
  const found = (Object.keys(table) as Name[]).find((name) => table[name] === number);
  if (found === undefined) throw new CairnError('invalid_argument', `${number} is not ${what}`);
  return found;
}
