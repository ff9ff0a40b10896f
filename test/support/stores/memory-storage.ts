// A server's complete storage over a test's blob store, with the metadata and the key records in memory.

import { mkdir } from 'node:fs/promises';
import { freemem } from 'node:os';
import { join } from 'node:path';
import { CairnError } from '../../../src/base/errors.js';
import { BatchingStore } from '../../../src/base/store/batching-store.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { tracedKv } from '../../../src/meta/traced-kv.js';
import { type Backend, type BackendDeps, keyRecordsOf } from '../../../src/server/backend/backend.js';
import type { OpenStorage } from '../../../src/server/backend/open-storage.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { MemoryKeyRecords } from './memory-key-records.js';

/** The server closes the store. It cannot have workers, scrub or evict: such tests need a store on disk. */
export function memoryStorage(store: BlobStore): OpenStorage {
  return async (deps) => {
    const { config, tracer } = deps;
    await mkdir(join(config.data, 'temp'), { recursive: true });
    const kv = new LevelKv(await KvState.open(new MemoryRowDb()), config.nodeId);
    return {
      store,
      metadata: {
        kv: tracedKv(kv, tracer),
        members: undefined,
        directories: async () => [],
        healthChecks: async () => [],
        close: () => kv.close(),
      },
      accountsMark: { isSet: async () => false, set: nothing, clear: nothing },
      hasLostRecords: false,
      openBackend: async () => memoryBackend(deps, store),
    };
  };
}

const nothing = async () => {};
const needsDisk = () => Promise.reject(new CairnError('unimplemented', 'this test needs a store on disk'));

function memoryBackend(deps: BackendDeps, store: BlobStore): Backend {
  const list: BlobStore['list'] = (options) => store.list(options);
  return {
    blobs: new BatchingStore(store),
    nodeStore: store,
    keyRecords: keyRecordsOf(deps, { keyRecords: new MemoryKeyRecords(), deletedCount: 0 }, { dropStale: nothing }),
    disk: undefined,
    soleStore: undefined,
    hasOnlyCopies: false,
    hasCheapReads: true,
    shareable: undefined,
    replication: undefined,
    savings: undefined,
    gc: {
      twoPhaseDelete: () => undefined,
      listCandidates: list,
      evictable: {
        list,
        liveBytes: 0,
        stat: needsDisk,
        deadBytes: () => 0,
        reclaimableBytes: () => 0,
        evict: needsDisk,
        compact: nothing,
      },
      evidence: {
        knownMetadata: { read: async () => undefined, write: nothing, advance: nothing },
        log: { loss: undefined, acceptLoss: nothing },
      },
    },
    healthChecks: [],
    metrics: {},
    label: () => 'local',
    hasPeers: () => false,
    freeBytes: async () => freemem(),
    outboards: { directory: deps.config.data, local: undefined },
    openScrubber: async () => ({
      scrubber: {
        state: { checkedSince: 0, checkedPart: 0, damaged: 0, unreadable: 0 },
        checkedSince: () => undefined,
        scrubNow: needsDisk,
        start() {},
        close: nothing,
      },
      damaged: { listDamaged: async () => [], open: needsDisk },
    }),
  };
}
