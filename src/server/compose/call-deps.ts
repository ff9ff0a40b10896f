// What the protocol handlers of one thread share. The main thread and each worker build their own.

import { AnonymousRequests } from '../../api/auth/anonymous-requests.js';
import { NodeAuthorizer } from '../../api/auth/node-tokens.js';
import { TrustedProxies } from '../../api/auth/trusted-proxies.js';
import { MessageSpool } from '../../api/flow/message-spool.js';
import { nodeAdmission } from '../../api/rpc/node-admission.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import { callLimits } from '../../base/limits/call.js';
import { TurnBudget } from '../../base/node/turn-budget.js';
import type { Random } from '../../base/random.js';
import { privateFileSystem } from '../../lib/log/node-file-system.js';
import type { ServerConfig } from '../config/config.js';
import { maintenanceGuard } from '../threads/maintenance.js';
import type { BudgetShares, SharedNumbers } from '../threads/shared-numbers.js';
import type { Sharing } from '../threads/worker-services.js';
import { type CallObserversDeps, callObservers } from './observers.js';

interface ThreadDeps extends CallObserversDeps {
  readonly config: Omit<ServerConfig, 'bucket'>;
  readonly random: Random;
  readonly numbers: SharedNumbers;
  /** Only a worker has them. */
  readonly shares?: BudgetShares;
}

export function callDeps(deps: ThreadDeps, nextId: () => string, verify: Sharing['verifyNode']) {
  const { config, clock, random, logger, numbers, shares } = deps;
  const shutdown = new AbortController();
  const messageBudget = new ByteBudget(config.messageBudgetBytes, numbers.messageBytes, shares?.messageBytes);
  const calls = {
    clock,
    logger,
    anonymous: new AnonymousRequests(),
    proxies: new TrustedProxies(config.trustedProxies),
    messageBudget,
    spool: new MessageSpool({
      fs: privateFileSystem,
      random,
      clock,
      budget: messageBudget,
      directory: config.data,
      reservedKib: numbers.spoolKib,
      ownKib: shares?.spoolKib,
    }),
    lookups: new TurnBudget(callLimits.lookupSliceCountMax),
    refuseWrites: maintenanceGuard(numbers),
    negotiateConcurrency: config.negotiateConcurrency,
    ...callObservers(deps, nextId),
  };
  const keyGeneration = () => Atomics.load(numbers.keyGeneration, 0);
  const admitNode = nodeAdmission(new NodeAuthorizer({ verify, keyGeneration, clock }), config.nodeId);
  return { calls, shutdown, admitNode };
}
