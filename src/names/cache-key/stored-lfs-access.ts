// `LfsAccess` from this server's metadata: the index of the objects' rows, and one row of uploaders per object.

import { allDone } from '../../base/async/all-done.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import type { LfsAccess, LfsReaders } from '../../base/names/lfs-access.js';
import type { Random } from '../../base/random.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { LfsFilter } from './lfs-filter.js';
import type { LfsIndex } from './lfs-index.js';
import { decodeUploaders, encodeUploaders, lfsKeys } from './lfs-rows.js';
import { emptySha256 } from './sha256-store.js';

/** Remembered uploaders per git-lfs object. The oldest must upload it again. */
const lfsUploadersCountMax = 64;

export interface StoredLfsAccessDeps {
  readonly kv: KvStore;
  readonly index: Pick<LfsIndex, 'repositoriesOf'>;
  readonly filter: Pick<LfsFilter, 'mayHave'>;
  readonly clock: Clock;
  readonly random: Random;
}

export function storedLfsAccess(deps: StoredLfsAccessDeps): LfsAccess {
  const { kv, index, filter } = deps;
  const lookups = new Semaphore(gatewayLimits.lfsLookupsCountMax);
  const readersOf = async (oid: BlobHash, repositories: readonly string[]): Promise<LfsReaders | undefined> => {
    // Build tools never upload the empty blob.
    if (repositories.length === 0 || hashesEqual(oid, emptySha256)) return undefined;
    return { repositories, uploaders: decodeUploaders(await lookups.run(() => kv.get(lfsKeys.uploaders(oid)))) };
  };
  return {
    mayBeRecorded: (oid) => filter.mayHave(oid),
    async readersOf(oids) {
      const found = await index.repositoriesOf(oids);
      return allDone(oids.map((oid, at) => readersOf(oid, found[at]!)));
    },
    async addUploader(oid, uploader) {
      const key = lfsKeys.uploaders(oid);
      await untilCommitted(deps, async () => {
        const row = await kv.get(key);
        const known = decodeUploaders(row);
        if (known.includes(uploader)) return true;
        const value = encodeUploaders([...known, uploader].slice(-lfsUploadersCountMax));
        const { succeeded } = await kv.txn({ compares: [unchanged(key, row)], success: [{ kind: 'put', key, value }] });
        return succeeded || undefined;
      });
    },
  };
}
