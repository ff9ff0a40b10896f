// The checks that the metadata must pass before GC may rely on it: it is not rolled back, damaged or incomplete.

import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { ClusterRollbackGuard } from '../../store/gc/cluster-rollback-guard.js';
import type { CollectorDeps } from '../../store/gc/collector.js';
import { MetadataRollbackGuard } from '../../store/gc/known-metadata.js';
import { CheckedTables } from '../open/checked-tables.js';
import type { Foundation } from './foundation.js';

/** Decides whether the metadata can be trusted for deleting blobs. */
export type MetadataGuard = CollectorDeps['rollbackGuard'] &
  Pick<MetadataRollbackGuard, 'verify' | 'refusal'> & {
    /** Whether another node can withdraw the trust, which `refusal` shows only after the next `verify`. */
    readonly isClusterWide: boolean;
    /** Whether this node has noticed a rollback that another node's running scan may not know of. */
    vetoesDeletes(): boolean;
  };

export async function composeMetadataGuard(deps: Foundation): Promise<MetadataGuard> {
  const { config, logger, kv } = deps;
  const { knownMetadata, inventory } = deps.backend.gc;
  const own = new MetadataRollbackGuard({
    kv,
    id: await ensureClusterId(kv, deps.random),
    storage: knownMetadata,
  });
  // Servers on a bucket share one record already.
  const isClusterWide = (config.meta === 'etcd' || config.meta === 'postgres') && inventory === undefined;
  const rollbackGuard = isClusterWide ? new ClusterRollbackGuard({ own, kv, nodeId: config.nodeId }) : own;
  const tables = new CheckedTables({ clock: deps.clock, directories: () => metadataDirectories(config) });
  const refuseIncomplete = async (rest: () => Promise<void>) => {
    // A GC root in a damaged table is invisible, so the collector would delete its blobs.
    await tables.refuseDamaged(rest);
    inventory?.throwIfMetadataIncomplete();
  };
  // Records the current metadata before any collectable blob is written, so that a later rollback is detected.
  await rollbackGuard.check().catch((err: unknown) => logger.warn({ err }, 'garbage collection failed'));
  return {
    isClusterWide,
    vetoesDeletes: () => isClusterWide && own.refusal !== undefined,
    check: (rest) => refuseIncomplete(rest).then(() => rollbackGuard.check()),
    verify: () => refuseIncomplete(nextTurn).then(() => rollbackGuard.verify()),
    trust: () => rollbackGuard.trust(),
    get refusal() {
      return rollbackGuard.refusal;
    },
  };
}

/** Returns the LevelDB directories that hold metadata on this machine. */
async function metadataDirectories({ data, store, meta }: Foundation['config']): Promise<string[]> {
  if (store !== undefined || meta === 'etcd' || meta === 'postgres') return [];
  if (meta === 'level') return [join(data, 'meta')];
  const state = join(data, 'raft/state');
  return (await nodeFileSystem.list(state)).filter((name) => /^\d+$/.test(name)).map((name) => join(state, name));
}
