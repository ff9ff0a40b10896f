// Prevents a new cluster from using an etcd prefix that overlaps the prefix of another cluster.

import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { hasClusterAt, refuseInnerCluster } from '../../cluster/nested-clusters.js';
import { EtcdKv } from '../../meta/etcd/etcd-kv.js';
import type { KvStore } from '../../meta/kv.js';
import type { ServerConfig } from './config.js';
import { type EtcdAccessConfig, etcdAccess } from './etcd-access.js';
import type { createLogger } from './logger.js';

export interface EtcdPrefixDeps {
  readonly config: EtcdAccessConfig & Pick<ServerConfig, 'etcdPrefix'>;
  readonly logger: Pick<ReturnType<typeof createLogger>, 'warn'>;
  readonly clock: Clock;
}

/** Throws `failed_precondition` for a new cluster. An existing one only logs a warning: its data must stay reachable. */
export async function checkEtcdPrefix(kv: KvStore, deps: EtcdPrefixDeps): Promise<void> {
  const isNew = !(await hasClusterAt(kv, ''));
  if (isNew) await refuseInnerCluster(kv);
  const outer = await findOuterPrefix(deps);
  if (outer === undefined) return;
  const message =
    `--etcd-prefix ${deps.config.etcdPrefix} is inside ${outer}, the prefix of another cluster, which would treat these keys ` +
    "as its own: give each cluster a prefix that does not begin with the other's";
  if (isNew) throw new CairnError('failed_precondition', message);
  deps.logger.warn(message);
}

async function findOuterPrefix({ config, clock }: EtcdPrefixDeps): Promise<string | undefined> {
  const [first, ...rest] = [...config.etcdPrefix];
  const around = new EtcdKv({ endpoints: config.etcd, prefix: first!, clock, access: etcdAccess(config) });
  try {
    const shorter = rest.map((_, length) => rest.slice(0, length).join(''));
    const isTaken = await Promise.all(shorter.map((prefix) => hasClusterAt(around, prefix)));
    return isTaken.includes(true) ? first + shorter[isTaken.indexOf(true)]! : undefined;
  } catch (error) {
    // The user's role may be limited to its own prefix.
    if (errorCode(error) === 'permission_denied') return undefined;
    throw error;
  } finally {
    await around.close();
  }
}
