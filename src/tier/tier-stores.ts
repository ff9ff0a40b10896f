// Assembles the blobs and key records of a tier, from its upstream and its local store.

import type { BlobStore } from '../base/blob-store.js';
import type { Clock } from '../base/clock.js';
import type { LocalKeyRecordStore } from '../base/key-record-store.js';
import { limits } from '../base/limits.js';
import type { TemporaryFiles } from '../store/cas/files/temporary-files.js';
import { Recent } from './recent.js';
import { SpaceRefusals } from './space-refusals.js';
import { TierKeyRecords } from './tier-key-records.js';
import { TierReads } from './tier-reads.js';
import { TierStore } from './tier-store.js';
import { UnverifiedAliases } from './unverified-aliases.js';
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
}

export function tierStores(deps: TierStoresDeps): TierStores {
  const { local, clock } = deps;
  const copyBytesMax = deps.bytesMax / limits.tierSizeFactorMin;
  const aliases = new UnverifiedAliases(clock, (alias) => keyRecords.keepVerified(alias));
  const reads = new TierReads({ ...deps, aliases, copyBytesMax });
  const confirmedAliases = new Recent<string>(clock, limits.upstreamPresenceMilliseconds);
  const refusals = new SpaceRefusals(clock);
  const blobs = new TierStore({
    ...deps,
    reads,
    refusals,
    copyBytesMax,
    onWritten(digest) {
      reads.confirm(digest);
      // An upstream that had lost the blob may have lost its alias too.
      confirmedAliases.delete(digest.hash);
    },
  });
  const keyRecords: TierKeyRecords = new TierKeyRecords({
    ...deps,
    local: local.keyRecords,
    localBlobs: local,
    store: blobs,
    reads,
    aliases,
    confirmedAliases,
    reportedReaders: new Recent(clock, limits.upstreamPresenceMilliseconds),
  });
  return { blobs, keyRecords, refusals, counts: reads.counts };
}
