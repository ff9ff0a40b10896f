// What `collectAndSave` needs, for a server in the test's process.

import type { CollectAndSaveDeps } from '../../src/collect/collect-and-save.js';
import { ownSteps } from '../../src/collect/own-steps.js';
import type { OtherNodeSteps } from '../../src/collect/steps.js';
import type { RunningServer } from '../savings/running-server.js';

export function collectDeps(server: RunningServer, others: readonly OtherNodeSteps[] = []): CollectAndSaveDeps {
  const { savings, collector, backend } = server;
  const self = ownSteps({ savings, backend, sweepUploads: async () => 0 });
  const none = { blobs: 0, bytes: 0 };
  const sweepStandalone = async () => ({
    deleted: none,
    left: none,
    removed: none,
    hasUnrecordedKeys: false,
    hasFreedChunks: false,
  });
  return {
    collector,
    backend,
    self,
    sweepStandalone,
    purgeDeletedFiles: async () => {},
    others: () => others,
    hasClaims: () => savings.claims.count > 0,
  };
}
