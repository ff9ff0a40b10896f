// Assembles the blobs and key records of a tier, from its upstream and its local store.

import type { Clock } from '../base/clock.js';
import { tierLimits } from '../base/limits/tier.js';
import type { WholeBlobs } from '../base/node/whole-blobs.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { LocalKeyRecordStore } from '../base/store/key-record-store.js';
import type { TemporaryFiles } from '../store/cas/files/temporary-files.js';
import { SpaceRefusals } from './space-refusals.js';
import { TierCalls } from './tier-calls.js';
import { TierKeyRecords } from './tier-key-records.js';
import { TierReads } from './tier-reads.js';
import { type TierBlobs, TierStore } from './tier-store.js';
import { TierWrites } from './tier-writes.js';
import type { Upstream } from './upstream.js';

export interface TierStoresDeps {
  readonly upstream: Upstream;
  /** Closed with `blobs`. The caller evicts from it. */
  readonly local: BlobStore & { readonly keyRecords: LocalKeyRecordStore };
  /** The size limit of `local`. */
  readonly bytesMax: number;
  readonly temporary: TemporaryFiles;
  readonly clock: Clock;
  onLocalFailure(error: unknown): void;
}

export interface TierStores {
  readonly blobs: TierStore;
  readonly keyRecords: TierKeyRecords;
  readonly refusals: Pick<SpaceRefusals, 'message'>;
  readonly counts: Readonly<TierReads['counts']>;
  /** `store` is the store stack above `blobs`. */
  forwardedCalls(store: TierBlobs, wholeBlobs: WholeBlobs): TierCalls;
}

export function tierStores(deps: TierStoresDeps): TierStores {
  const { local, clock } = deps;
  const common = { ...deps, copyBytesMax: deps.bytesMax / tierLimits.tierSizeFactorMin };
  const reads = new TierReads(common);
  const keyRecords = new TierKeyRecords({ ...deps, local: local.keyRecords, localBlobs: local, reads });
  const refusals = new SpaceRefusals(clock);
  const writes = new TierWrites({ ...common, reads, keyRecords, refusals });
  return {
    blobs: new TierStore({ ...deps, reads, writes }),
    keyRecords,
    refusals,
    counts: reads.counts,
    forwardedCalls: (store, wholeBlobs) => new TierCalls({ ...common, reads, keyRecords, store, wholeBlobs }),
  };
}
