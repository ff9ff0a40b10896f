// The backend of a single server: the local store in its data directory.

import { BatchingStore } from '../../base/batching-store.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import {
  dropStaleLocally,
  StaleKeyRecords,
  type StaleKeyRecordsDeps,
} from '../../names/cache-key/stale-key-records.js';
import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { Scrubber } from '../../store/cas/scrub/scrubber.js';
import { scrubFile } from '../../store/cas/scrub-record.js';
import { knownMetadataFile } from '../../store/trust/known-metadata.js';
import { diskSpaceCheck } from '../health/node-checks.js';
import { type Backend, type BackendDeps, keyRecordsOf } from './backend.js';
import { localOutboards } from './outboards.js';

export function localBackend(deps: BackendDeps, store: LocalStore): Backend & { readonly savings: SavingsBackend } {
  const { config, logger, clock, random, serving } = deps;
  const freeBytes = async () => (await diskSpaceOf(config.data)).freeBytes;
  const cleaner = keyRecordCleaner(deps, store, (found) =>
    dropStaleLocally(store.keyRecords, (blob) => store.has(blob), found),
  );
  return {
    blobs: new BatchingStore(store),
    nodeStore: store,
    disk: store,
    soleStore: store,
    hasOnlyCopies: false,
    hasCheapReads: true,
    shareable: store,
    replication: undefined,
    keyRecords: keyRecordsOf(store.keyRecords, cleaner),
    gc: {
      twoPhaseDelete: () => undefined,
      listCandidates: (options) => store.list(options),
      evictable: store,
      evidence: { knownMetadata: knownMetadataFile(config.data), log: store },
    },
    savings: {
      store: store.encodings,
      chunks: { open: (hash) => store.encodings.openStored(hash) },
      forgetPath: (hash) => store.paths.forget(hash),
      writerStatus: () => 'own',
      worksInBackground: () => true,
      replicas: () => undefined,
    },
    healthChecks: [diskSpaceCheck(serving, config.data, store)],
    metrics: { freeBytes },
    label: () => 'local',
    hasPeers: () => false,
    freeBytes,
    openOutboards: () => localOutboards(store, config.data, random),
    openScrubber: async (background) => ({
      scrubber: await Scrubber.open({
        store,
        clock,
        background,
        place: scrubFile(nodeFileSystem, config.data),
        checkKeyRecords: (firstByte) => store.keyRecords.check(firstByte),
        report: (level, message, details) => logger[level](details, message),
      }),
      damaged: store,
    }),
  };
}

export function keyRecordCleaner(
  { clock, logger }: Pick<BackendDeps, 'clock' | 'logger'>,
  store: Pick<StaleKeyRecordsDeps, 'keyRecords'> & { readonly deletedCount: number },
  dropStale: StaleKeyRecordsDeps['dropStale'],
  mayScan?: () => boolean,
): StaleKeyRecords {
  return new StaleKeyRecords({
    keyRecords: store.keyRecords,
    clock,
    deletedCount: () => store.deletedCount,
    dropStale,
    mayScan,
    onFailed: (err) => logger.warn({ err }, 'removing the key records of deleted blobs failed'),
  });
}
