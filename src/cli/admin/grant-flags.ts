// The flags and the text form of grants: `--namespace team-a=read,write`.

import { type Command, InvalidArgumentError } from 'commander';
import { CairnError } from '../../base/errors.js';
import { checkNamespace } from '../../base/names/namespace.js';
import type { GrantInfo, OperationName } from '../../client/services/account-client.js';

export interface GrantFlags {
  readonly namespace?: readonly GrantInfo[];
  readonly allow?: readonly OperationName[];
}

export const grantOperations: readonly OperationName[] = ['read', 'write', 'delete'];
const operationNames: readonly OperationName[] = [...grantOperations, 'admin', 'node'];

export function addNamespaceOption(command: Command, description: string): Command {
  const add = (text: string, earlier: readonly GrantInfo[] = []) => [...earlier, parseGrant(text)];
  return command.option('--namespace <name[=operations]>', `${description}; repeatable`, add);
}

/** A second `--allow` is refused: it would look as if each belonged to the `--namespace` before it. */
export function parseAllow(text: string, earlier: unknown): OperationName[] {
  if (earlier === undefined) return parseOperations(text, operationNames);
  throw new InvalidArgumentError(
    'it was given before. For different rights, write --namespace a=read --namespace b=read,write',
  );
}

function parseOperations<Name extends string>(text: string, known: readonly Name[]): Name[] {
  return text.split(',').map((name) => {
    const found = known.find((each) => each === name.trim());
    if (found === undefined)
      throw new InvalidArgumentError(`${JSON.stringify(name)} is not one of ${known.join(', ')}`);
    return found;
  });
}

export function parseGrant(text: string): GrantInfo {
  const at = text.indexOf('=');
  const namespace = at < 0 ? text : text.slice(0, at);
  try {
    checkNamespace(namespace);
  } catch (error) {
    throw error instanceof CairnError ? new InvalidArgumentError(error.message) : error;
  }
  return { namespace, operations: at < 0 ? [] : parseOperations(text.slice(at + 1), [...grantOperations, 'cache']) };
}

/** Undefined without `--namespace`. `otherwise` is for a namespace that has no operations, if there is no `--allow`. */
export function grantsOf({ namespace, allow }: GrantFlags, otherwise: readonly string[] = []): GrantInfo[] | undefined {
  if (allow !== undefined && namespace?.every(({ operations }) => operations.length > 0)) {
    const allowed: readonly string[] = allow.includes('write') ? [...allow, 'cache'] : allow;
    const excess = namespace.flatMap(({ operations }) => operations).find((each) => !allowed.includes(each));
    if (excess !== undefined)
      throw new CairnError(
        'invalid_argument',
        `--namespace grants ${excess}, but --allow does not: omit one of the lists`,
      );
  }
  return namespace?.map((grant) =>
    grant.operations.length > 0 ? grant : { ...grant, operations: allow ?? otherwise },
  );
}

/** Operations or roles on the whole store, and then grants, as one word. */
export function formatRights(names: readonly string[], grants: readonly GrantInfo[] = []): string {
  const scoped = grants.map(({ namespace, operations }) => `${namespace}=${operations.join(',')}`);
  return [names.join(','), ...scoped].filter((part) => part !== '').join(';') || '-';
}
