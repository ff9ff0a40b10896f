// The admin's random changes of accounts and namespaces. Each resolves when all servers know of it.

import { type GrantOperation, grantOperations } from '../../../src/api/auth/grants.js';
import { eventually } from './auditor.js';
import type { Caller } from './caller.js';
import { type Settings, underKeepRule, withoutGrace } from './state.js';
import { namespaces, type World } from './world.js';

const followMillisecondsMax = 30_000;

async function untilFollowed(
  world: World,
  what: string,
  holds: (server: World['servers'][number]) => Promise<boolean>,
) {
  world.operator.logStep(what);
  for (const server of world.servers) {
    await eventually(followMillisecondsMax, async () =>
      (await holds(server)) ? undefined : `${server.name} misses: ${what}`,
    );
  }
  world.updateKnowledge();
}

/** What the server takes for the caller's rights. Undefined if it refuses the token. */
async function grantsAt(caller: Caller, server: World['servers'][number]) {
  const self = await (await caller.at(server).client.accounts()).self().catch(() => undefined);
  return self && (self.account?.grants ?? []);
}

export async function addAccount(world: World, caller: Caller): Promise<void> {
  // An account needs a grant. This one allows nothing that the model does.
  const grants = [{ namespace: 'unused', operations: ['delete'] }];
  await (await world.admin.client.accounts()).addAccount({ name: caller.name, roles: [], grants });
  await issueToken(world, caller);
  for (const namespace of namespaces) await setGrant(world, caller, namespace, randomOperations(world));
}

export async function issueToken(world: World, caller: Caller): Promise<void> {
  caller.useToken(await (await world.admin.client.accounts()).createToken({ account: caller.name }));
  await untilFollowed(world, `${caller.name} gets a token`, async (server) => !!(await grantsAt(caller, server)));
}

export async function revokeToken(world: World, caller: Caller): Promise<void> {
  await (await world.admin.client.accounts()).revokeToken(caller.name, caller.tokenId!);
  caller.isRevoked = true;
  await untilFollowed(world, `${caller.name} loses its token`, async (server) => !(await grantsAt(caller, server)));
}

export function randomOperations({ random }: World): GrantOperation[] {
  const operations = grantOperations.filter((operation) => random.chance(operation === 'read' ? 0.45 : 0.6));
  return operations.filter((operation) => operation !== 'cache' || !operations.includes('write'));
}

export async function setGrant(world: World, caller: Caller, namespace: string, operations: readonly GrantOperation[]) {
  if (operations.length === 0 && !caller.grants.get(namespace)?.length) return;
  await (await world.admin.client.accounts()).setGrant(caller.name, { namespace, operations });
  caller.grants.set(namespace, operations);
  await untilFollowed(world, `${caller.name} gets ${namespace}=${operations}`, async (server) => {
    const granted = (await grantsAt(caller, server))?.find((grant) => grant.namespace === namespace)?.operations ?? [];
    return `${granted.toSorted()}` === `${operations.toSorted()}`;
  });
}

export async function changeSettings(world: World, namespace: string): Promise<void> {
  const { random } = world;
  const settings: Settings = {
    // The largest is never reached, but makes the server report the usage.
    quotaBytes: random.pick([0, 500_000, 1_000_000, 1_000_000_000]),
    keepLast: random.pick([0, 0, 1, 2]),
    isWriteOnce: random.chance(0.12),
    isPublic: random.chance(0.2),
  };
  const { keepLast, ...others } = settings;
  await (await world.admin.client.access()).setNamespace({
    namespace,
    keep: keepLast > 0 ? { last: keepLast } : {},
    ...others,
  });
  world.settings.set(namespace, settings);
  world.state = new Map(
    [...world.state].map(([slot, versions]) => [
      slot,
      slot.namespace === namespace ? underKeepRule(withoutGrace(versions), settings) : versions,
    ]),
  );
  await untilFollowed(world, `${namespace} gets ${JSON.stringify(settings)}`, async (server) => {
    const found = (await (await world.root.at(server).client.access()).namespaces()).find(
      (each) => each.namespace === namespace,
    );
    const { quotaBytes = 0, keep, isWriteOnce = false, isPublic = false } = found ?? {};
    return (
      JSON.stringify({ quotaBytes, keepLast: keep?.last ?? 0, isWriteOnce, isPublic }) === JSON.stringify(settings)
    );
  });
}
