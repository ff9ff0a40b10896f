// Keeps a server from changing the bucket's `known/` record until it has verified that the bucket belongs to its metadata.
// A server on a copy of the metadata would otherwise suspend the original's GC. Until then, the server records a rollback
// in the metadata itself. It skips routine updates, because the generation that it begins once verified fences off
// older metadata.

import { textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import { rolledBackKey as key } from '../../store/gc/cluster-rollback-guard.js';
import { distrustedRevision, type KnownMetadataStorage } from '../../store/gc/known-metadata.js';

export interface FencedKnownMetadataDeps {
  readonly storage: KnownMetadataStorage;
  readonly store: Pick<BucketStore, 'isCurrent' | 'untilCurrent'>;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly nodeId: string;
}

export function fencedKnownMetadata({ storage, store, kv, nodeId }: FencedKnownMetadataDeps): KnownMetadataStorage {
  return {
    async read() {
      // The row comes first, because a concurrent trust deletes it last.
      const row = await kv.get(key);
      const known = await storage.read();
      return known !== undefined && row !== undefined ? { id: known.id, revision: distrustedRevision } : known;
    },
    async write(known, isUsual) {
      const isTrust = !isUsual && known.revision !== distrustedRevision;
      if (isTrust) {
        await store.untilCurrent();
        await storage.write(known);
        await kv.txn({ success: [{ kind: 'delete', range: { start: key } }] });
      } else if (store.isCurrent) await storage.write(known, isUsual);
      else if (!isUsual) await kv.txn({ success: [{ kind: 'put', key, value: textKey(nodeId) }] });
    },
  };
}
