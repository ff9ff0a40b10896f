// Lets a cache that has never had names accept a loss in its log or its metadata by itself. Builds can make
// its contents again, whereas waiting for an operator would stop eviction, and then all uploads.

import { CairnError } from '../../base/errors.js';
import type { FileWatch } from '../../base/monitoring/file-watch.js';
import { UnclassifiedBlobs } from '../../names/cache-key/unclassified-blobs.js';
import type { NamesMark } from '../../store/trust/names-mark.js';
import type { StoreTrust } from '../../store/trust/store-trust.js';
import { engineOf } from '../config/config.js';
import { acceptedLossCheck } from '../health/retention-checks.js';
import type { Foundation } from './foundation.js';

export interface CacheLossesDeps extends Foundation {
  readonly trust: StoreTrust;
  readonly namesMark: NamesMark | undefined;
  hasHadAccounts(): Promise<boolean>;
}

/** Call this at a start, after the check of the chunk claims. `onAccepting` is called before the distrust ends. */
export async function settleCacheLosses(deps: CacheLossesDeps, onAccepting: () => void): Promise<void> {
  const { config, logger, kv, clock, monitor, trust, namesMark } = deps;
  const { disk } = deps.backend;
  if (config.cache === undefined || disk === undefined || namesMark === undefined) return;
  const { loss, metadataDoubt } = trust;
  if (loss === undefined && metadataDoubt === undefined) {
    if (!namesMark.isUnknown) return;
    // Such a blob may be a git-lfs object, and so count as named.
    const listNotes = disk.keyRecords.list.bind(disk.keyRecords);
    const unclassified = new UnclassifiedBlobs({ kv, clock, listNotes, leaseSeconds: 0 });
    await unclassified.find();
    if (unclassified.bytes === 0) await namesMark.recordNone();
    return;
  }
  // A node does not see the names that others write, so its mark cannot stand in for their common metadata.
  if (metadataDoubt !== undefined && engineOf(config).isShared) return;
  // Older metadata may have accounts and tokens that were revoked since.
  if (!namesMark.isNameless || (metadataDoubt !== undefined && (await deps.hasHadAccounts()))) return;
  onAccepting();
  if (metadataDoubt !== undefined) await trust.acceptMetadata();
  await trust.acceptLoss();
  monitor.add(acceptedLossCheck({ loss, metadataDoubt }, clock));
  logger.warn({ loss, metadataDoubt }, 'accepted a loss, because this cache has never had names');
}

/** Resolves when a running cache has lost a file, and its next start would accept that loss. */
export function whenCacheMustRestart(
  { config, namesMark }: Pick<CacheLossesDeps, 'config' | 'namesMark'>,
  watch: FileWatch,
  hasAccounts: () => boolean,
): Promise<Error> {
  return new Promise((resolve) => {
    if (config.cache === undefined || engineOf(config).isShared) return;
    watch.found.add((path) => {
      if (!namesMark?.isNameless || hasAccounts()) return;
      resolve(
        new CairnError(
          'storage',
          `${path} was deleted, moved or replaced: start the cache again, which continues without it`,
        ),
      );
    });
  });
}
