// Builds what this server's TierService needs. A tier passes on what its own upstream has reported.

import type { Authorizer } from '../../api/auth/authorizer.js';
import type { TierServiceDeps } from '../../api/rpc/services/tier-service.js';
import { uniqueName } from '../../base/random.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import type { Foundation } from './foundation.js';
import type { Gateways } from './gateways.js';

export async function composeTierCalls(
  { config, kv, random, numbers, tier, namespaces }: Foundation,
  { keys }: Gateways,
  authorizer: Authorizer,
): Promise<TierServiceDeps> {
  const common = { ...keys, authorizer, gateways: config.gateways };
  if (tier !== undefined) {
    const describe = () => {
      const { contact, writeFailure } = tier.upstream;
      return { ...contact.info, tierIds: [tier.id, ...contact.tierIds], isCutOff: writeFailure !== undefined };
    };
    return { ...common, describe };
  }
  const fixed = {
    tierIds: [],
    isCutOff: false,
    durability: config.durability,
    clusterId: await ensureClusterId(kv, random),
    leaseSeconds: Math.min(config.cache?.keepSeconds ?? 0, 2 ** 32 - 1),
  };
  // The generation starts from 0 in each process.
  const run = uniqueName(random);
  const describe = () => ({
    ...fixed,
    hasPublicNamespaces: namespaces.catalog.all.some(({ isPublic }) => isPublic),
    credentialsVersion: `${run}/${Atomics.load(numbers.credentialGeneration, 0)}`,
  });
  return { ...common, describe };
}
