// Opens a data directory without a server: a backup repository, or the target of a restore.

import { accountPrefix } from '../../../api/auth/account-records.js';
import type { RepositoryStore } from '../../../backup/repository.js';
import type { SnapshotRows } from '../../../backup/snapshot-rows.js';
import { systemClock } from '../../../base/clock.js';
import { systemRandom } from '../../../base/random.js';
import type { KeyRecordStore } from '../../../base/store/key-record-store.js';
import { ensureClusterId } from '../../../cluster/cluster-id.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { nodeFileSystem } from '../../../lib/log/node-file-system.js';
import { currentRevision } from '../../../meta/current-revision.js';
import { everyKey, prefixRange } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { forgetMigration } from '../../../names/cache-key/key-migration.js';
import { OfflineSavings } from '../../../savings/offline-savings.js';
import { outboardsDirectory } from '../../../store/cas/outboards/outboard-paths.js';
import { localForms } from '../../../store/copy/local-forms.js';
import { accountsMarkFile } from '../../../store/trust/accounts-mark.js';
import { knownMetadataFile } from '../../../store/trust/known-metadata.js';
import { forgetReachedRevision } from '../../../store/trust/metadata-progress.js';
import { localSavings } from '../../backend/local-backend.js';
import { openStores } from '../../backend/open-stores.js';
import { serverConfig } from '../../config/config.js';
import { createLogger } from '../../config/logger.js';

/** Opens or creates a data directory. No server may have it open. */
export async function openStopped(
  data: string,
  fs?: FileSystem,
): Promise<RepositoryStore & { readonly keyRecords: KeyRecordStore; readonly savings: OfflineSavings }> {
  const { store, metadata } = await openStores({
    clock: systemClock,
    random: systemRandom,
    config: serverConfig({ data }),
    // The commands report damage in their own words.
    logger: createLogger('silent'),
    fs,
    setReadOnly: () => {},
  });
  return {
    store,
    kv: metadata.kv,
    keyRecords: store.keyRecords,
    forms: localForms(store, store.encodings),
    savings: new OfflineSavings({ store, kv: metadata.kv, backend: localSavings(store) }),
    listDamaged: async (options) => (store.damagedCount > 0 ? store.listDamaged(options) : []),
    async compact() {
      // A repository compacts only after it has read the references of all its snapshots.
      await store.acceptLoss();
      // Large writes create outboards, which a repository neither reads nor sweeps.
      await nodeFileSystem.removeDirectory(outboardsDirectory(data));
      // Each compaction reclaims one segment.
      for (let before = Number.POSITIVE_INFINITY; store.deadBytes() < before; await store.compact())
        before = store.deadBytes();
    },
    close: () => metadata.close().finally(() => store.close()),
  };
}

/**
 * Marks restored metadata as trusted for GC, even if the directory belonged to other metadata before. If the snapshot
 * has lost rows, GC waits for the operator instead, and a server that may have lost its accounts does not start.
 */
export async function markRestored(data: string, kv: KvStore, source: Pick<SnapshotRows, 'mayLack'>): Promise<void> {
  const id = await ensureClusterId(kv, systemRandom);
  const accounts = prefixRange(accountPrefix);
  if ((await kv.count(accounts)) > 0 || source.mayLack(accounts)) await accountsMarkFile(data).set();
  await forgetMigration(kv);
  await forgetReachedRevision(data);
  const revision = source.mayLack(everyKey) ? 'distrusted' : await currentRevision(kv);
  await knownMetadataFile(data).write({ id, revision });
}
