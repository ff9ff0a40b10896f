// The backend of a single server: the local store in its data directory.

import { diskSpaceOf } from '../../base/node/disk-space.js';
import { BatchingStore } from '../../base/store/batching-store.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { dropStaleLocally } from '../../names/cache-key/stale-key-records.js';
import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { Scrubber } from '../../store/cas/scrub/scrubber.js';
import { scrubFile } from '../../store/cas/scrub-record.js';
import { knownMetadataFile } from '../../store/trust/known-metadata.js';
import { diskSpaceCheck } from '../health/node-checks.js';
import { type Backend, type BackendDeps, keyRecordsOf } from './backend.js';

export function localBackend(deps: BackendDeps, store: LocalStore): Backend & { readonly savings: SavingsBackend } {
  const { config, logger, clock, serving, tasks } = deps;
  const freeBytes = async () => (await diskSpaceOf(config.data)).freeBytes;
  return {
    // Eviction frees a file's space immediately, but a record's only by compaction.
    blobs: new BatchingStore(store, config.cache === undefined ? 'chunks' : undefined),
    nodeStore: store,
    disk: store,
    soleStore: store,
    hasOnlyCopies: false,
    hasCheapReads: true,
    shareable: store,
    replication: undefined,
    keyRecords: keyRecordsOf(deps, store, {
      dropStale: (...found) => dropStaleLocally(store.keyRecords, (blob) => store.has(blob), ...found),
      isDropCheap: true,
    }),
    gc: {
      twoPhaseDelete: () => undefined,
      listCandidates: (options) => store.list(options),
      evictable: store,
      damaged: store,
      evidence: { knownMetadata: knownMetadataFile(config.data), log: store },
    },
    savings: localSavings(store),
    healthChecks: [diskSpaceCheck(serving, config.data, store)],
    metrics: { freeBytes },
    label: () => 'local',
    hasPeers: () => false,
    freeBytes,
    outboards: { directory: config.data, local: store },
    openScrubber: async () => ({
      scrubber: await Scrubber.open({
        store,
        clock,
        tasks,
        place: scrubFile(nodeFileSystem, config.data),
        checkKeyRecords: (firstByte) => store.keyRecords.check(firstByte),
        report: (level, message, details) => logger[level](details, message),
      }),
      damaged: store,
    }),
  };
}

export function localSavings(store: LocalStore): SavingsBackend {
  return {
    store: store.encodings,
    chunks: { open: (hash) => store.encodings.openStored(hash) },
    forgetPath: (hash) => store.paths.forget(hash),
    writerStatus: () => 'own',
    worksInBackground: () => true,
    replicas: () => undefined,
  };
}
