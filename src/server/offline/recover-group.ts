// Disaster recovery for a Raft group that has lost its majority: turns one node into a new single-member group, and
// forgets the other members, so that no write waits for their replicas. No server may have the data directory open.

import { join } from 'node:path';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import { forgetNodeTxn } from '../../cluster/node-rows.js';
import { nodeFileSystem, privateFileSystem } from '../../lib/log/node-file-system.js';
import { lastEntryOf, type RecoverDeps, type Recovered, recoverAlone } from '../../meta/raft/recover-alone.js';
import { openDataDirectory } from '../backend/data-directory.js';
import { serverConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';

/** Throws `failed_precondition` if a server has the directory open, and `not_found` if it has no Raft state. */
export function recoverGroup(data: string): Promise<Recovered> {
  return withStoppedNode(data, (deps) => recoverAlone({ ...deps, txnFor: ({ name }) => forgetNodeTxn(name) }));
}

/** See `lastEntryOf`. Throws like `recoverGroup`. */
export function lastRaftEntry(data: string): ReturnType<typeof lastEntryOf> {
  return withStoppedNode(data, lastEntryOf);
}

async function withStoppedNode<T>(data: string, work: (deps: RecoverDeps) => Promise<T>): Promise<T> {
  if (!(await nodeFileSystem.list(data)).includes('raft')) {
    throw new CairnError('not_found', `${data} does not belong to a node of a Raft group`);
  }
  const config = serverConfig({ data });
  const deps = { logger: createLogger('warn'), clock: systemClock, random: systemRandom };
  // The store is opened only to take its lock, which a running server would hold.
  const store = await openDataDirectory({ config, ...deps });
  try {
    return await work({ ...deps, fs: privateFileSystem, directory: join(data, 'raft') });
  } finally {
    await store.close();
  }
}
