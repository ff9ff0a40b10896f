// Makes one node of a Raft group that has lost its majority a new group of its own, and forgets the other members, so that no
// write waits for their replicas. No server may have the node's data directory open.

import { join } from 'node:path';
import { systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { systemRandom } from '../base/random.js';
import { forgetNodeTxn } from '../cluster/node-rows.js';
import { nodeFileSystem, privateFileSystem } from '../log/node-file-system.js';
import { type Recovered, recoverAlone } from '../meta/raft/recover-alone.js';
import { serverConfig } from './config.js';
import { openDataDirectory } from './data-directory.js';
import { createLogger } from './logger.js';

/** `failed_precondition` when a server has it open, `not_found` when it holds no node of a group. */
export async function recoverGroup(data: string): Promise<Recovered> {
  if (!(await nodeFileSystem.list(data)).includes('raft')) {
    throw new CairnError('not_found', `${data} holds no node of a raft group`);
  }
  const config = serverConfig({ data });
  const parts = { logger: createLogger('warn'), clock: systemClock, random: systemRandom };
  // The store is opened for the sake of its lock, which a running server would hold.
  const store = await openDataDirectory({ config, ...parts });
  try {
    const directory = join(data, 'raft');
    return await recoverAlone({
      ...parts,
      fs: privateFileSystem,
      directory,
      txnFor: ({ name }) => forgetNodeTxn(name),
    });
  } finally {
    await store.close();
  }
}
