// Measures the blobs that neither a cache key nor a name references: those of removed keys, and those that never had one.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';

export interface KeylessBytesDeps {
  readonly store: Pick<BlobStore, 'list'>;
  readonly retaining: Pick<RetainingStore, 'findEvictable'>;
}

/** Returns 0 if the server cannot tell what the names reference. Its health report has the cause. */
export async function keylessBytes(
  { store, retaining }: KeylessBytesDeps,
  hasKey: (blob: BlobHash) => boolean,
  signal: AbortSignal,
): Promise<number> {
  let bytes = 0;
  try {
    for (let after: BlobHash | undefined; ; await yieldTurn(signal)) {
      const page = await store.list({ after, limit: gcLimits.gcBatchCountMax, withoutChunks: true });
      const keyless = page.filter(({ hash }) => !hasKey(hash));
      const unnamed = new Set((await retaining.findEvictable(keyless.map(({ hash }) => hash))).map(hashKey));
      for (const { hash, size } of keyless) if (unnamed.has(hashKey(hash))) bytes += size;
      if (page.length < gcLimits.gcBatchCountMax) return bytes;
      after = page.at(-1)!.hash;
    }
  } catch (error) {
    if (!['failed_precondition', 'unavailable'].includes(errorCode(error))) throw error;
    return 0;
  }
}
