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
}

/** The operation that includes this one. */
export function widened(operation: GrantOperation): DataOperation {
  return operation === 'cache' ? 'write' : operation;
}

export function isGranted({ operations }: Grant, operation: GrantOperation): boolean {
  return operations.includes(operation) || operations.includes(widened(operation));
}

/** Whether the rights allow the operation on this name, and so on all names below it. */
export function allows({ operations, grants }: Rights, operation: GrantOperation, name: string): boolean {
  if (operations.has(widened(operation))) return true;
  return grants?.some((grant) => isGranted(grant, operation) && covers(grant.namespace, name)) === true;
}

export function allowsAnywhere({ operations, grants }: Rights, operation: GrantOperation): boolean {
  return operations.has(widened(operation)) || grants?.some((grant) => isGranted(grant, operation)) === true;
}

/** The namespaces in which the rights allow the operation, none below another. Undefined for the whole store. */
export function namespacesOf({ operations, grants = [] }: Rights, operation: GrantOperation): string[] | undefined {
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
