// `cairn fsck` for a bucket, which it joins like a server. It verifies every byte, compares the bucket with the
// metadata, and checks that all referenced blobs exist.

import { type BlobHash, formatHash, hashKey, hashOfKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { StoreUsage } from '../../../base/store/blob-store.js';
import type { ServerConfig } from '../../config/config.js';
import { withBucket } from '../with-bucket.js';
import { findReferencedDamage } from './check-metadata.js';
import type { FsckOptions } from './fsck.js';

const rebuildAdvice = '`cairn rebuild`, with the same flags, rebuilds the metadata from the bucket';
const storeAgain = 'store the same bytes again';

/** Returns the bucket's usage. Throws `invalid_argument` for options that apply only to a data directory. */
export async function fsckBucket(
  config: ServerConfig,
  { onFinding: report, progress, repair, cutMetadata }: FsckOptions,
): Promise<StoreUsage> {
  if (repair || cutMetadata) {
    throw new CairnError(
      'invalid_argument',
      '--repair and --cut-metadata do not apply with --store: see `cairn rebuild`',
    );
  }
  const idle = { ...config, maintenanceIntervalMilliseconds: bucketLimits.bucketReaderMaintenanceMilliseconds };
  return withBucket(idle, {}, async ({ store, metadata: { kv } }) => {
    const usage = await store.usage();
    progress.expect(usage.bytes);
    const damaged = new Set<string>();
    for (const { hash } of await store.listDamaged({ limit: Number.MAX_SAFE_INTEGER })) damaged.add(hashKey(hash));
    let read = 0;
    const { unregistered, missing, isNewer } = await store.check({
      onDamaged: (hash) => damaged.add(hashKey(hash)),
      onProgress({ bytes }) {
        progress.advance(bytes - read);
        read = bytes;
      },
    });
    if (store.isSuperseded) {
      const what = 'it is older than the bucket, or is a copy of the metadata that the bucket belongs to';
      report({ where: 'the metadata', what, advice: rebuildAdvice });
    }
    for (const { name } of isNewer ? unregistered : []) {
      report({ where: name, what: 'the metadata does not list this object', advice: rebuildAdvice });
    }
    for (const { name } of missing) {
      report({
        where: name,
        what: 'the metadata lists this object, but it is missing from the bucket',
        advice: rebuildAdvice,
      });
    }
    const isIntact = (hash: BlobHash) => store.hasIntact(hash) && !damaged.has(hashKey(hash));
    const referrers = await findReferencedDamage({ report }, kv, { store, isWhole: isIntact });
    for (const key of new Set([...damaged, ...referrers.keys()])) {
      const what = damaged.has(key) ? 'damaged' : 'missing';
      const reference = referrers.get(key);
      const use = reference === undefined ? 'not referenced' : `referenced by ${reference.referrer}`;
      report({ where: formatHash(hashOfKey(key)), what: `the blob is ${what}; ${use}`, advice: storeAgain });
    }
    return usage;
  });
}
