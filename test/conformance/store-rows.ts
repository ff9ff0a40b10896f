// The `BlobStore` implementations and decorators that the suite runs on. Add a row for a new one. For the remote store,
// see `test/client/remote-store.system.test.ts`.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import type { BlobStore, Durability } from '../../src/base/store/blob-store.js';
import { MaintenanceStore } from '../../src/cluster/maintenance-store.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { Channel } from '../../src/server/threads/channel.js';
import {
  type DiskService,
  diskProxy,
  type StoreService,
  storeProxy,
  storeService,
} from '../../src/server/threads/store-proxy.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { MeteredStore } from '../../src/store/cas/metered-store.js';
import type { LocalStoreOptions } from '../../src/store/cas/open-local-store.js';
import { SharedStore } from '../../src/store/cas/shared-store.js';
import { emptyDisk } from '../fault/machine.js';
import { MemoryCluster, roundPlacement } from '../support/cluster/memory-cluster.js';
import { openStoreOn } from '../support/content/converted-blobs.js';
import { openStoreIn } from '../support/stores/local-store.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { VerifyingStore } from '../support/stores/verifying-store.js';
import type { OpenedStore, StoreSupports } from './blob-store-kit.js';
import { BufferingStore, ConvertingStore } from './converting-store.js';

export interface StoreRow {
  readonly name: string;
  readonly open: () => Promise<OpenedStore>;
  readonly supports: StoreSupports;
}

export const memory: StoreRow = {
  name: 'MemoryStore',
  open: async () => {
    const store = new MemoryStore();
    return { store, close: () => store.close() };
  },
  supports: {
    durability: 'memory',
    localPath: false,
    completesOvertaken: false,
    existedInRaces: true,
    cancelIsFinal: true,
    readsAfterDelete: true,
    sourceErrorsAsTheyAre: true,
    usage: true,
  },
};

function decorated(row: StoreRow, name: string, decorate: (store: BlobStore) => BlobStore): StoreRow {
  return {
    name: `${name} over ${row.name}`,
    supports: row.supports,
    async open() {
      const inner = await row.open();
      const { reopen } = inner;
      return {
        store: decorate(inner.store),
        close: () => inner.close(),
        ...(reopen && { reopen: async () => decorate(await reopen.call(inner)) }),
      };
    },
  };
}

/** All decorators stacked: each must preserve the contract. */
const decoratedStore = (store: BlobStore) => {
  const metered = new MeteredStore({ store, clock: systemClock, observe: () => {} });
  return new MaintenanceStore(new VerifyingStore(metered), { refuseWrites: () => {} });
};

/** On the real disk, with the real index. */
function local(
  durability: Durability,
  name = `LocalStore (${durability})`,
  given: Partial<LocalStoreOptions> = {},
): StoreRow {
  const options = { ...given, durability };
  return {
    name,
    open: async () => {
      const directory = await mkdtemp(join(tmpdir(), 'cairn-conformance-'));
      let store = await openStoreIn(directory, options);
      return {
        store,
        async reopen() {
          await store.close();
          store = await openStoreIn(directory, options);
          return store;
        },
        async close() {
          await store.close();
          await rm(directory, { recursive: true, force: true });
        },
      };
    },
    supports: { ...memory.supports, durability, localPath: true, completesOvertaken: true },
  };
}

export const disk = local('disk');
/** Rows are evicted from memory as soon as they are indexed, and indexing is frequent. */
export const beyondMemory = local('disk', 'LocalStore (disk, rows beyond memory)', {
  indexMemoryBytes: 0,
  tableSaveChangesMin: 20,
  maintenanceIntervalMilliseconds: 1,
});

/**
 * The disk store as a worker thread sees it: it reads the shared table directly, and sends messages for everything
 * else.
 */
export const shared: StoreRow = {
  name: 'SharedStore beside LocalStore (disk)',
  open: () => openShared((store) => store),
  supports: disk.supports,
};

async function openShared(decorate: (store: SharedStore, local: LocalStore) => BlobStore): Promise<OpenedStore> {
  const inner = await disk.open();
  const { port1, port2 } = new MessageChannel();
  const { deps, mainThread } = (inner.store as LocalStore).share((change) => main.notifier('worker').changed(change));
  type Main = { store: StoreService; disk: DiskService };
  type Worker = { worker: Pick<SharedStore, 'changed'> };
  const [main, worker] = [new Channel<Main, Worker>(port1), new Channel<Worker, Main>(port2)];
  main.expose('store', storeService(mainThread));
  main.expose('disk', mainThread);
  const store = new SharedStore({
    shared: deps,
    mainThread: { ...storeProxy(worker.proxy('store')), ...diskProxy(worker.proxy('disk')) },
    fs: nodeFileSystem,
    clock: systemClock,
    random: systemRandom,
  });
  worker.expose('worker', store);
  return {
    store: decorate(store, inner.store as LocalStore),
    async close() {
      await store?.close();
      await inner.close();
      port1.close();
    },
  };
}

/** Three replicas, on four nodes and on three. All nodes have the same view. */
export const replicated = [4, 3].map(
  (count): StoreRow => ({
    name: `ReplicatedStore over ${count} MemoryStores`,
    open: async () => {
      const names = ['a', 'b', 'c', 'd'].slice(0, count);
      const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3) });
      const store = cluster.storeAt('a');
      return {
        store,
        async close() {
          await store.close();
          await cluster.close();
        },
      };
    },
    supports: { ...memory.supports, existedInRaces: false },
  }),
);

export const lazilySynced = local('memory');

export const decoratedDisk = decorated(disk, 'MaintenanceStore, VerifyingStore and MeteredStore', decoratedStore);

/** Stores that convert every blob as soon as it is written. They add the forms that they produce to the set. */
export function converting(forms: Set<string>): Record<'local' | 'shared' | 'replicated', StoreRow> {
  const convert = (store: BlobStore, local = store as LocalStore) => new ConvertingStore(store, local, forms);
  const supports = { ...disk.supports, localPath: false };
  return {
    local: { ...decorated(disk, 'ConvertingStore', convert), supports },
    shared: { name: `ConvertingStore over ${shared.name}`, open: () => openShared(convert), supports },
    replicated: {
      name: 'ReplicatedStore over 4 ConvertingStores',
      async open() {
        const names = ['a', 'b', 'c', 'd'];
        const stores = await Promise.all(names.map((_, seed) => openStoreOn(emptyDisk(seed))));
        const openStore = () => new BufferingStore(convert(stores.pop()!));
        const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3), openStore });
        const store = cluster.storeAt('a');
        return { store, close: () => store.close().then(() => cluster.close()) };
      },
      supports: { ...supports, existedInRaces: false, completesOvertaken: false },
    },
  };
}
