// How far a cache protects the blobs that a call looks up or reads, which depends on the caller.

import { backgroundHeader } from '../../base/background-header.js';
import type { BlobHandle, BlobStore, Protection } from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import { allowsAnywhere } from './grants.js';
import type { Principal } from './principal.js';

/** Undefined stands for a full lease. `header` returns a request header. */
export function protectionFor(principal: Principal, header: (name: string) => unknown): Protection | undefined {
  if (header(backgroundHeader) === '1') return 'none';
  return allowsAnywhere(principal, 'cache') ? undefined : 'reader';
}

/** Returns the dependencies with which a call reads blobs. */
export function forReading<Deps extends { readonly store: BlobStore }>(
  deps: Deps,
  protection: Protection | undefined,
): Deps {
  return protection === 'none' ? { ...deps, store: new BackgroundReads(deps.store) } : deps;
}

class BackgroundReads extends ForwardingStore {
  override open(hash: BlobHash): Promise<BlobHandle | undefined> {
    return super.open(hash, { isBackground: true });
  }

  override readNow(): undefined {
    return undefined;
  }
}
