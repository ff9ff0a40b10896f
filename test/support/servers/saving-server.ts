// The storage of one server that compresses its blobs and shares their chunks: a local store on a simulated disk, the
// collector, and optionally an evictor.

import { concatBytes } from '../../../src/base/bytes.js';
import type { Clock } from '../../../src/base/clock.js';
import type { NamedBlob } from '../../../src/base/store/blob-store.js';
import type { KvStore } from '../../../src/meta/kv.js';
import type { RowDb } from '../../../src/meta/row-db.js';
import { ChunkWritingStore } from '../../../src/savings/chunk-writing-store.js';
import { allClaims, type StoredClaim } from '../../../src/savings/claim-rows.js';
import { ChunkEviction } from '../../../src/savings/evict-chunked.js';
import { Savings, type SavingsDeps, type SavingsSettings } from '../../../src/savings/savings.js';
import type { SavingsBackend } from '../../../src/savings/savings-backend.js';
import { localSavings } from '../../../src/server/backend/local-backend.js';
import type { LocalStoreOptions } from '../../../src/store/cas/open-local-store.js';
import { Evictor } from '../../../src/store/eviction/evictor.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import type { KnownMetadataStorage } from '../../../src/store/trust/known-metadata.js';
import type { Disk } from '../../fault/machine.js';
import { named, openStoreOn } from '../content/converted-blobs.js';
import type { SeededRandom } from '../simulation/random.js';
import { noEvictionHooks } from '../stores/no-hooks.js';
import { trusted } from '../stores/trusted.js';
import { tasksOn } from '../time/tasks.js';
import { openRetainedOver } from './retained.js';

/** With the smallest chunks that sharing uses, the server cuts blobs of more than 512 KiB. */
export const savingsSettings: SavingsSettings = {
  compressionAtRest: true,
  chunkSharing: true,
  coldAfterSeconds: 60,
  durability: 'disk',
  nodeId: 'a',
  chunking: { kind: 'fastcdc', averageBytes: 128 * 1024 },
};

/** A blob that a client has cut. The server accepts much smaller blobs this way, which keeps tests quick. */
export interface SplicedBlob extends NamedBlob {
  readonly parts: readonly Uint8Array[];
  readonly lengths: readonly number[];
}

export function spliced(parts: readonly Uint8Array[]): SplicedBlob {
  return { ...named(concatBytes(parts)), parts, lengths: parts.map(({ length }) => length) };
}

/** The dependencies of a server that has plenty of space, and nothing in its way. */
export const unhindered = {
  obstacle: async () => undefined,
  trust: trusted,
  space: async () => ({ isShort: false, workingBytes: Number.POSITIVE_INFINITY }),
  onSaved: () => {},
} satisfies Partial<SavingsDeps>;

/** For a mock of `Replicas` that gets no edited blobs. */
export const noEdits = {
  writeEach: () => Promise.reject(new Error('unexpected call')),
  admit: () => Promise.reject(new Error('unexpected call')),
};

export async function listClaims(kv: Pick<KvStore, 'range'>): Promise<StoredClaim[]> {
  const claims: StoredClaim[] = [];
  for await (const claim of allClaims(kv)) claims.push(claim);
  return claims;
}

export interface SavingServerOptions extends Partial<Pick<SavingsDeps, keyof typeof unhindered>> {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly rows?: RowDb;
  readonly storage?: KnownMetadataStorage;
  readonly settings?: Partial<SavingsSettings>;
  readonly storeOptions?: Partial<LocalStoreOptions>;
  readonly cache?: { readonly bytesMax: number; readonly keepSeconds: number } | undefined;
  readonly adaptBackend?: (backend: SavingsBackend) => SavingsBackend;
}

export type SavingServer = Awaited<ReturnType<typeof openSavingServer>>;

export async function openSavingServer(options: SavingServerOptions) {
  const { disk, clock, random, cache, rows, storage, adaptBackend = (backend) => backend } = options;
  const config = { ...savingsSettings, ...options.settings };
  /** The errors of background tasks. */
  const failures: unknown[] = [];
  const onFailed = (error: unknown) => void failures.push(error);
  const tasks = tasksOn(clock, onFailed);
  const leases = cache && new Leases(shareLeases(cache.keepSeconds, 2 ** 16));
  const evictor = cache && new Evictor({ ...cache, tasks, clock, random, leases: leases!, onEvicted: () => {} });
  const local = await openStoreOn(disk, {
    clock,
    random,
    quota: evictor,
    durability: config.durability,
    segmentBytesTarget: 2 ** 17,
    ...options.storeOptions,
  });
  const retained = await openRetainedOver({
    clock,
    random,
    plain: local,
    rows,
    storage,
    chunking: config.chunking,
    onFailed,
    adapt: (store, holds) => new LeasingStore({ store: new ChunkWritingStore(store), leases, holds }),
  });
  const { store: retaining, kv, collector } = retained;
  const backend = adaptBackend(localSavings(local));
  const savings = new Savings({
    ...unhindered,
    ...options,
    config,
    backend,
    kv,
    blobs: local,
    retaining,
    store: retaining,
    tasks,
  });
  const chunks = new ChunkEviction({ backend, claims: savings.claims, tracker: savings.tracker, retaining, clock });
  evictor?.start({
    ...noEvictionHooks,
    store: local,
    retaining,
    withChunks: (blobs, evict) => chunks.run(blobs, evict),
    obstacle: () => chunks.obstacle,
  });
  savings.start();
  return {
    ...retained,
    disk,
    local,
    backend,
    savings,
    evictor,
    failures,
    async close() {
      await collector.close();
      await evictor?.close();
      await savings.close();
      await retaining.close();
    },
  };
}
