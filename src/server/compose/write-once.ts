// Builds the decorator that applies `DeleteOptions.protectsWriteOnce`.

import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobStore, DeleteOptions } from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import { manifestsReferrer } from '../../names/file/file-roots.js';
import { refuseWriteOnce, type WriteOnceBlobsDeps } from '../../names/namespace/write-once-blobs.js';
import { allClaims } from '../../savings/claim-rows.js';
import { dataKinds } from '../data-kinds.js';
import type { Tier } from '../tier/open-tier.js';
import { composeKeyScanner } from './cache-keys.js';
import type { Foundation } from './foundation.js';

type Check = (hashes: readonly BlobHash[], force: boolean) => Promise<void>;

export function composeWriteOnce(base: Foundation): (store: BlobStore) => BlobStore {
  const check = base.tier === undefined ? ownCheck(base) : tierCheck(base.tier);
  return (store) => new WriteOnceGuard(store, check);
}

function ownCheck(base: Foundation): Check {
  const { kv, namespaces } = base;
  const { blobs: store } = base.backend;
  const deps: WriteOnceBlobsDeps = {
    kv,
    kinds: dataKinds.roots({ store, kv }),
    keys: composeKeyScanner(base).keys,
    async *chunked() {
      for await (const { blob, manifest } of allClaims(kv))
        yield { blob, chunks: manifestsReferrer(store, [manifest.root]) };
    },
    isWriteOnce: (name) => namespaces.catalog.isWriteOnce(name),
  };
  const scans = new Semaphore(1);
  return (hashes, force) => scans.run(() => refuseWriteOnce(deps, hashes, force));
}

/** The upstream checks a tier's deletions, unless the tier presents an admin's token. */
function tierCheck({ upstream }: Tier): Check {
  return async () => {
    if (!upstream.contact.info.operations.includes('admin')) return;
    const message = "this tier has an admin's token, and cannot protect write-once data: delete blobs at its upstream";
    throw new CairnError('permission_denied', message);
  };
}

class WriteOnceGuard extends ForwardingStore {
  constructor(
    store: BlobStore,
    private readonly check: Check,
  ) {
    super(store);
  }

  override async delete(hashes: readonly BlobHash[], options: DeleteOptions = {}): Promise<boolean[]> {
    if (options.protectsWriteOnce) await this.check(hashes, options.force === true);
    return super.delete(hashes, options);
  }
}
