// The counters and flags that all threads share. Each is in a `SharedArrayBuffer`, so a worker reads it without a message.

import { reclaimShare } from '../../base/async/byte-budget.js';
import { type SharedEvictedKeys, shareEvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { shareLfsFilter } from '../../names/cache-key/lfs-filter.js';
import type { SharedLeases } from '../../store/eviction/leases.js';
import { type SharedHolds, shareHolds } from '../../store/gc/holds.js';
import { nameCountersCount } from './name-generations.js';

export interface SharedNumbers {
  /** Bytes taken from the memory budget of streams. */
  readonly budgetBytes: Int32Array;
  /** Bytes taken from the memory budget of RPC messages. */
  readonly messageBytes: Int32Array;
  /** KiB of the disk that spooled messages have reserved. */
  readonly spoolKib: Int32Array;
  /** 1 once an account exists or is required. From then on workers must authorize every request. */
  readonly needsCredentials: Int32Array;
  /** Incremented whenever cached credentials may have become invalid: see `TokenCache`. */
  readonly credentialGeneration: Int32Array;
  /** Incremented whenever the key that signs tokens may have been rotated. */
  readonly keyGeneration: Int32Array;
  /** Incremented whenever a file or a named tree may have changed through this server: see `name-generations.ts`. */
  readonly nameGenerations: Int32Array;
  /** 1 once the blobs have replicas on other nodes. */
  readonly isReplicated: Int32Array;
  /** See `maintenance.ts`. */
  readonly maintenance: Int32Array;
  /** The number of two-phase deletes that are prepared on this node. */
  readonly pendingDeletes: Int32Array;
  /** Undefined unless the server is a cache. */
  readonly leases: SharedLeases | undefined;
  readonly holds: SharedHolds;
  readonly evictedKeys: SharedEvictedKeys;
  /** See `LfsFilter`. */
  readonly lfsFilter: Int32Array;
}

/** One worker's share of each budget, which the main thread reclaims if the worker dies. */
export type BudgetShares = Pick<SharedNumbers, 'budgetBytes' | 'messageBytes' | 'spoolKib'>;

const number = () => new Int32Array(new SharedArrayBuffer(4));

export function newBudgetShares(): BudgetShares {
  return { budgetBytes: number(), messageBytes: number(), spoolKib: number() };
}

export function reclaimShares(numbers: SharedNumbers, shares: BudgetShares): void {
  for (const name of Object.keys(shares) as (keyof BudgetShares)[]) reclaimShare(numbers[name], shares[name]);
}

export function newSharedNumbers(leases?: SharedLeases, evictedKeys = shareEvictedKeys()): SharedNumbers {
  return {
    ...newBudgetShares(),
    needsCredentials: number(),
    credentialGeneration: number(),
    keyGeneration: number(),
    nameGenerations: new Int32Array(new SharedArrayBuffer(4 * nameCountersCount)),
    isReplicated: number(),
    maintenance: number(),
    pendingDeletes: number(),
    leases,
    holds: shareHolds(),
    evictedKeys,
    lfsFilter: shareLfsFilter(),
  };
}
