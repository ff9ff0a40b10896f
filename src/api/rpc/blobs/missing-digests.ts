// Finds the missing blobs in a list, which is the first step of every sync. The list is looked up in slices and other
// calls run in between, so a long list never blocks the event loop.

import { concurrently } from '../../../base/async/concurrently.js';
import { type Digest, digestKey, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { BlobStore, Protection, StatOptions } from '../../../base/store/blob-store.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import { fromDigestMessage } from './digest-message.js';

export interface MissingDigestsDeps extends LookupDeps {
  readonly store: BlobStore;
}

export interface LookupDeps {
  readonly store: Pick<BlobStore, 'stat'>;
  /** How many slices are looked up concurrently. */
  readonly negotiateConcurrency: number;
  /** Limits the lookups of all calls in one event loop iteration. */
  readonly lookups: TurnBudget;
  /** Whether each call of the store costs a round trip to an upstream. */
  readonly isTier?: boolean;
}

/** The digests of a request, decoded lazily. */
export interface RequestedDigests {
  readonly count: number;
  /** Throws `invalid_argument` for a malformed digest. */
  at(index: number): Digest;
}

export interface MissingOptions {
  /** Default: `digestsPerRequestCountMax`. */
  readonly countMax?: number;
  /** Count collectable blobs as present, and hold them for the caller. */
  readonly asParts?: boolean | undefined;
  /** Count blobs with fewer replicas as missing. */
  readonly copiesMin?: number | undefined;
  readonly protection?: Protection | undefined;
  /** Called if a cache has not leased a blob that it found. */
  readonly onUnleased?: (() => void) | undefined;
}

/** Returns when a lease that is granted now expires, in Unix milliseconds; without a lease, the current time. */
export type KeptUntil = (isLeased?: boolean) => number;

/** The end of the lease that one response reports. Pass `onUnleased` to the lookup, and then read `milliseconds`. */
export class LeaseEnd {
  milliseconds: bigint;

  constructor(private readonly keptUntil: KeptUntil | undefined) {
    this.milliseconds = BigInt(keptUntil?.() ?? 0);
  }

  readonly onUnleased = (): void => {
    this.milliseconds = BigInt(this.keptUntil?.(false) ?? 0);
  };
}

export interface FoundMissing {
  readonly missing: DigestMessage[];
  readonly keptUntilMs: bigint;
}

/** Returns the missing digests, and the end of the lease on the other blobs. */
export async function findMissing(
  deps: MissingDigestsDeps & { readonly keptUntil?: KeptUntil | undefined },
  { digests, ...options }: MissingOptions & { readonly digests: readonly DigestMessage[] },
  signal: AbortSignal,
): Promise<FoundMissing> {
  const end = new LeaseEnd(deps.keptUntil);
  const missing = await missingDigests(deps, digests, signal, { ...options, onUnleased: end.onUnleased });
  return { missing, keptUntilMs: end.milliseconds };
}

/** Like `missingIndexes`, but returns the digests. */
export async function missingDigests(
  deps: MissingDigestsDeps,
  requested: readonly DigestMessage[],
  signal: AbortSignal,
  options?: MissingOptions,
): Promise<DigestMessage[]> {
  const digests = { count: requested.length, at: (index: number) => fromDigestMessage(requested[index]) };
  const missing = await missingIndexes(deps, digests, signal, options);
  return missing.map((index) => requested[index]!);
}

/**
 * Returns the ascending indexes of the missing digests, without duplicates. A blob with the right hash and another size
 * counts as missing. Throws `invalid_argument` for a malformed digest, and `too_large` above `countMax`.
 */
export async function missingIndexes(
  { store, negotiateConcurrency, lookups, isTier }: LookupDeps,
  requested: RequestedDigests,
  signal: AbortSignal,
  { asParts, copiesMin, protection, onUnleased, countMax = callLimits.digestsPerRequestCountMax }: MissingOptions = {},
): Promise<number[]> {
  const statOptions: StatOptions = { copiesMin: copiesMin || undefined, intent: asParts ? 'hold' : 'keep', protection };
  refuseTooMany(requested.count, countMax, 'digests');
  // Concurrent slices share the budget of one event loop iteration.
  const sliceCount = Math.ceil(callLimits.lookupSliceCountMax / (isTier ? 1 : negotiateConcurrency));
  const starts: number[] = [];
  for (let start = 0; start < requested.count; start += sliceCount) starts.push(start);
  const found = await concurrently(
    starts,
    isTier ? Math.max(1, starts.length) : negotiateConcurrency,
    signal,
    async (start) => {
      const end = Math.min(requested.count, start + sliceCount);
      await lookups.take(end - start);
      return missingInSlice(store, requested, start, end, statOptions, onUnleased);
    },
  );
  const seen = new SeenDigests(requested);
  const missing: number[] = [];
  for (const slice of found) {
    await lookups.take(slice.indexes.length);
    for (const [at, index] of slice.indexes.entries()) if (seen.add(index, slice.prefixes[at]!)) missing.push(index);
  }
  return missing;
}

/** Returns numbers, not digests, which V8's garbage collector would keep copying while other slices are looked up. */
async function missingInSlice(
  store: LookupDeps['store'],
  requested: RequestedDigests,
  start: number,
  end: number,
  statOptions: StatOptions,
  onUnleased: MissingOptions['onUnleased'],
): Promise<{ indexes: number[]; prefixes: number[] }> {
  const digests: Digest[] = [];
  for (let index = start; index < end; index++) digests.push(requested.at(index));
  const hashes = digests.map(({ hash }) => hash);
  const stats = await store.stat(hashes, statOptions);
  if (statOptions.protection !== undefined && stats.some((stat) => stat?.isUnleased)) onUnleased?.();
  const missing = { indexes: [] as number[], prefixes: [] as number[] };
  for (let i = 0; i < digests.length; i++) {
    if (stats[i]?.size === digests[i]!.size) continue;
    missing.indexes.push(start + i);
    missing.prefixes.push(prefixOf(digests[i]!));
  }
  return missing;
}

/** 30 bits, which V8 stores without allocating. */
function prefixOf({ hash }: Digest): number {
  return hash[0]! | (hash[1]! << 8) | (hash[2]! << 16) | ((hash[3]! & 63) << 24);
}

/** A set of digests keyed by a numeric hash prefix, which is cheaper than a string. Collisions use strings. */
class SeenDigests {
  readonly #first = new Map<number, number>();
  readonly #others = new Set<string>();

  constructor(private readonly requested: RequestedDigests) {}

  /** Returns false if an equal digest was added before. */
  add(index: number, prefix: number): boolean {
    const first = this.#first.get(prefix);
    if (first === undefined) {
      this.#first.set(prefix, index);
      return true;
    }
    const [digest, other] = [this.requested.at(index), this.requested.at(first)];
    if (hashesEqual(other.hash, digest.hash) && other.size === digest.size) return false;
    const countBefore = this.#others.size;
    return this.#others.add(digestKey(digest)).size > countBefore;
  }
}

export function refuseTooMany(count: number, countMax: number, things: string): void {
  if (count > countMax) throw new CairnError('too_large', `${count} ${things} in one request, at most ${countMax}`);
}
