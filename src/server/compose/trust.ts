// Builds the `StoreTrust` that everything which deletes must ask.

import { join } from 'node:path';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { CheckedTables } from '../../store/trust/checked-tables.js';
import { StoreTrust } from '../../store/trust/store-trust.js';
import { isExternalEngine, type ServerConfig } from '../config/config.js';
import { trustCheck } from '../health/retention-checks.js';
import type { Foundation } from './foundation.js';

export async function composeTrust(deps: Foundation): Promise<StoreTrust> {
  const { config, logger, kv, clock, random, backend, monitor } = deps;
  const trust = new StoreTrust({
    kv,
    clusterId: await ensureClusterId(kv, random),
    nodeId: config.nodeId,
    evidence: backend.gc.evidence,
    isExternal: isExternalEngine(config),
    tables: new CheckedTables({ clock, directories: () => metadataDirectories(config) }),
  });
  // Records the current metadata before any collectable blob is written, so that a later rollback is detected.
  await trust.record().catch((err: unknown) => logger.warn({ err }, 'recording the state of the metadata failed'));
  // A tier has only copies, so it needs no operator's decision.
  if (deps.tier !== undefined) {
    await trust.acceptLoss();
    if (trust.metadataDoubt !== undefined) await trust.acceptMetadata();
  }
  if (trust.refusal !== undefined) logger.warn(trust.refusal.message);
  monitor.add(trustCheck(trust));
  return trust;
}

/** Returns the LevelDB directories that hold metadata on this machine. */
async function metadataDirectories(config: ServerConfig): Promise<string[]> {
  const { data, store, meta } = config;
  if (store !== undefined || isExternalEngine(config)) return [];
  if (meta === 'level') return [join(data, 'meta')];
  const state = join(data, 'raft/state');
  return (await nodeFileSystem.list(state)).filter((name) => /^\d+$/.test(name)).map((name) => join(state, name));
}
