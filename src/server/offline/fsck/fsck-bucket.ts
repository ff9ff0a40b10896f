// Checks a bucket, as one of its servers: every byte of it, whether it fits the metadata, and whether all is there that names need.

import type { StoreUsage } from '../../../base/blob-store.js';
import { type BlobHash, formatHash, hashKey, hashOfKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ServerConfig } from '../../config/config.js';
import { withBucket } from '../with-bucket.js';
import { findNeeds } from './check-metadata.js';
import type { FsckOptions } from './fsck.js';

const takeBucketsWord = '`cairn rebuild`, with the same flags, takes the word of the bucket';
const storeAgain = 'store the same bytes again';

/** Returns what the bucket holds. `invalid_argument` for what only a data directory can be told. */
export async function fsckBucket(
  config: ServerConfig,
  { onFinding: report, progress, repair, cutMetadata }: FsckOptions,
): Promise<StoreUsage> {
  if (repair || cutMetadata) {
    throw new CairnError('invalid_argument', 'with --store there is nothing to repair or cut: see `cairn rebuild`');
  }
  const idle = { ...config, maintenanceIntervalMilliseconds: limits.bucketReaderUpkeepMilliseconds };
  return withBucket(idle, {}, async ({ store, metadata: { kv } }) => {
    const usage = await store.usage();
    progress.expect(usage.bytes);
    const damaged = new Set<string>();
    for (const { hash } of await store.listDamaged({ limit: Number.MAX_SAFE_INTEGER })) damaged.add(hashKey(hash));
    let read = 0;
    const { unnamed, missing, isNewer } = await store.check({
      onDamaged: (hash) => damaged.add(hashKey(hash)),
      onProgress({ bytes }) {
        progress.advance(bytes - read);
        read = bytes;
      },
    });
    if (store.isSuperseded) {
      const what = 'it is older than the bucket, or a copy of the metadata that uses the bucket';
      report({ where: 'the metadata', what, advice: takeBucketsWord });
    }
    for (const { name } of isNewer ? unnamed : []) {
      report({ where: name, what: 'the metadata has forgotten it', advice: takeBucketsWord });
    }
    for (const { name } of missing) {
      report({ where: name, what: 'the metadata names it, and the bucket does not have it', advice: takeBucketsWord });
    }
    const isWhole = (hash: BlobHash) => store.hasWhole(hash) && !damaged.has(hashKey(hash));
    const needs = await findNeeds({ report }, kv, { store, isWhole });
    for (const key of new Set([...damaged, ...needs.keys()])) {
      const what = damaged.has(key) ? 'damaged' : 'missing';
      const need = needs.get(key);
      const use = need === undefined ? 'nothing needs it' : `needed by ${need.neededBy}`;
      report({ where: formatHash(hashOfKey(key)), what: `the blob is ${what}; ${use}`, advice: storeAgain });
    }
    return usage;
  });
}
