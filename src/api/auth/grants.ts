// A grant allows operations on the names of one namespace. It adds to the operations that a caller has on the whole store.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { checkNamespace, covers } from '../../base/names/namespace.js';

export const dataOperations = ['read', 'write', 'delete'] as const;
export type DataOperation = (typeof dataOperations)[number];

/** `cache` is the part of `write` that stores cache keys and blobs. Only a grant can have it by itself. */
export const grantOperations = [...dataOperations, 'cache'] as const;
export type GrantOperation = (typeof grantOperations)[number];

export interface Grant {
  readonly namespace: string;
  readonly operations: readonly GrantOperation[];
  /** The caller has it only because the namespace is public. It is never stored or signed. */
  readonly isPublic?: true;
}

export interface Rights {
  /** The operations on the whole store. */
  readonly operations: ReadonlySet<string>;
  readonly grants?: readonly Grant[] | undefined;
  /** Set in the rights of one request. `allows` and `namespacesOf` add what they permit, so that no handler can omit a name. */
  readonly call?: { readonly uses: NameUse[] } | undefined;
}

/** A right that a request depends on. The empty name stands for the whole store. */
export interface NameUse {
  readonly operation: GrantOperation;
  readonly name: string;
}

/** A request with more names depends on the whole of the grants that allow the further ones. */
const usedNamesCountMax = 64;

/** The operation that includes this one. */
export function widened(operation: GrantOperation): DataOperation {
  return operation === 'cache' ? 'write' : operation;
}

export function isGranted({ operations }: Grant, operation: GrantOperation): boolean {
  return operations.includes(operation) || operations.includes(widened(operation));
}

/** Whether the rights allow the operation on this name, and so on all names below it. */
export function allows({ operations, grants, call }: Rights, operation: GrantOperation, name: string): boolean {
  const namespace = operations.has(widened(operation))
    ? ''
    : grants?.find((grant) => isGranted(grant, operation) && covers(grant.namespace, name))?.namespace;
  if (namespace === undefined) return false;
  if (call !== undefined) addUse(call.uses, operation, call.uses.length < usedNamesCountMax ? name : namespace);
  return true;
}

function addUse(uses: NameUse[], operation: GrantOperation, name: string): void {
  if (!uses.some((use) => use.operation === operation && use.name === name)) uses.push({ operation, name });
}

export function allowsAnywhere({ operations, grants }: Rights, operation: GrantOperation): boolean {
  return operations.has(widened(operation)) || grants?.some((grant) => isGranted(grant, operation)) === true;
}

/**
 * The namespaces in which the rights allow the operation, none below another. Undefined for the whole store. A listing that
 * stays within a folder passes it, so that it depends on no other namespace.
 */
export function namespacesOf(rights: Rights, operation: GrantOperation, folder = ''): string[] | undefined {
  const all = grantedNamespaces(rights, operation);
  if (rights.call !== undefined && operation === 'read' && !allows(rights, operation, folder))
    for (const name of all!) if (name.startsWith(folder)) addUse(rights.call.uses, operation, name);
  return all;
}

function grantedNamespaces({ operations, grants = [] }: Rights, operation: GrantOperation): string[] | undefined {
  if (operations.has(widened(operation))) return undefined;
  const all = [...new Set(grants.flatMap((grant) => (isGranted(grant, operation) ? grant.namespace : [])))];
  return all.filter((name) => !all.some((other) => other !== name && covers(other, name))).sort();
}

/** The rights that remain if no namespace is public. */
export function ownRights({ operations, grants = [] }: Rights): Rights & { readonly grants: Grant[] } {
  return { operations, grants: grants.filter(({ isPublic }) => !isPublic) };
}

/** The grants for what both allow, apart from what both allow on the whole store. */
export function commonGrants(one: Rights, other: Rights): Grant[] {
  return mergeGrants(
    [...(one.grants ?? []), ...(other.grants ?? [])].map(({ namespace, operations }) => ({
      namespace,
      operations: operations.filter((each) => allows(one, each, namespace) && allows(other, each, namespace)),
    })),
  );
}

/** One grant for each namespace that has an operation, by name. */
export function mergeGrants(grants: readonly Grant[]): Grant[] {
  const namespaces = [...new Set(grants.map(({ namespace }) => namespace))].sort();
  const merged = namespaces.map((namespace) => ({
    namespace,
    operations: grantOperations.filter((each) =>
      grants.some((grant) => grant.namespace === namespace && grant.operations.includes(each)),
    ),
  }));
  return merged.filter(({ operations }) => operations.length > 0);
}

/** Throws `invalid_argument` for an invalid namespace, an operation that a grant cannot have, or too many grants. */
export function checkedGrants(grants: readonly { namespace: string; operations: readonly string[] }[]): Grant[] {
  if (grants.length > protocolLimits.grantsCountMax) {
    throw new CairnError(
      'invalid_argument',
      `an account or a token can have at most ${protocolLimits.grantsCountMax} grants`,
    );
  }
  return grants.map(({ namespace, operations }) => {
    checkNamespace(namespace);
    const other = operations.find((operation) => !grantOperations.some((each) => each === operation));
    if (other !== undefined) {
      throw new CairnError('invalid_argument', `a grant can allow read, write, delete and cache, but not ${other}`);
    }
    return { namespace, operations: grantOperations.filter((each) => operations.includes(each)) };
  });
}
