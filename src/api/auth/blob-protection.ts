// How far a cache protects the blobs that a call looks up or reads, which depends on the caller.

import type { BlobHash } from '../../base/digest.js';
import { backgroundHeader } from '../../base/network/background-header.js';
import type { BlobHandle, BlobStore, OpenOptions, Protection } from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import { allowsAnywhere } from './grants.js';
import type { Principal } from './principal.js';

/** Undefined stands for a full lease. `header` returns a request header. */
export function protectionFor(principal: Principal, header: (name: string) => unknown): Protection | undefined {
  if (header(backgroundHeader) === '1') return 'none';
  return allowsAnywhere(principal, 'cache') ? undefined : 'reader';
}

/** A request can ask for less protection than its caller is entitled to. */
export function protectionIn(
  { asUse, asReader }: { readonly asUse: boolean; readonly asReader: boolean },
  ofCaller: Protection | undefined,
): Protection | undefined {
  if (asUse && ofCaller !== 'none') return 'use';
  return ofCaller ?? (asReader ? 'reader' : undefined);
}

/** Returns the dependencies with which a call reads blobs. */
export function forReading<Deps extends { readonly store: BlobStore }>(
  deps: Deps,
  protection: Protection | undefined,
): Deps {
  return protection === 'none' ? { ...deps, store: new BackgroundReads(deps.store) } : deps;
}

class BackgroundReads extends ForwardingStore {
  override open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    return super.open(hash, { ...options, isBackground: true });
  }

  override readRangeNow(): undefined {
    return undefined;
  }

  override readNow(): undefined {
    return undefined;
  }
}
