// Finds out which blobs of a list are missing, the question that starts every sync. The list is looked up in slices, so that a
// long one never holds up the event loop: between two slices other calls have a turn.

import type { BlobStore, StatOptions } from '../../../base/blob-store.js';
import { type Digest, digestKey, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import { concurrently } from '../call/concurrently.js';
import { fromDigestMessage } from './digest-message.js';

export interface MissingDigestsDeps extends LookupDeps {
  readonly store: BlobStore;
}

export interface LookupDeps {
  readonly store: Pick<BlobStore, 'stat'>;
  /** Slices looked up at once. */
  readonly negotiateConcurrency: number;
  /** Digests that all calls together look up in one turn of the event loop. */
  readonly lookups: TurnBudget;
}

/** The digests of a question, in the form in which they came. Each is decoded when it is needed. */
export interface AskedDigests {
  readonly count: number;
  /** `invalid_argument` for a malformed one. */
  at(index: number): Digest;
}

export interface MissingOptions {
  /** Parts count as present, and are held for the caller. */
  readonly asParts?: boolean | undefined;
  /** Blobs that fewer nodes have are missing, too. */
  readonly copiesMin?: number | undefined;
}

export interface FoundMissing {
  readonly missing: DigestMessage[];
  readonly keptUntilMs: bigint;
}

/** What is missing, as `missingDigests` says it, and until when the other blobs stay. */
export async function findMissing(
  deps: MissingDigestsDeps & { readonly keptUntil?: (() => number) | undefined },
  { digests, ...options }: MissingOptions & { readonly digests: readonly DigestMessage[] },
  signal: AbortSignal,
): Promise<FoundMissing> {
  const keptUntilMs = BigInt(deps.keptUntil?.() ?? 0);
  return { missing: await missingDigests(deps, digests, signal, options), keptUntilMs };
}

/** The digests whose blobs are missing, in the order asked, each once. Fails as `missingIndexes` does. */
export async function missingDigests(
  deps: MissingDigestsDeps,
  asked: readonly DigestMessage[],
  signal: AbortSignal,
  options?: MissingOptions,
): Promise<DigestMessage[]> {
  const digests = { count: asked.length, at: (index: number) => fromDigestMessage(asked[index]) };
  const missing = await missingIndexes(deps, digests, signal, options);
  return missing.map((index) => asked[index]!);
}

/**
 * The indexes of the digests whose blobs are missing, ascending, each digest once. A blob of that hash with another size is no
 * match. `invalid_argument` for a malformed digest, `too_large` for more than `digestsPerRequestCountMax`.
 */
export async function missingIndexes(
  { store, negotiateConcurrency, lookups }: LookupDeps,
  asked: AskedDigests,
  signal: AbortSignal,
  { asParts, copiesMin }: MissingOptions = {},
): Promise<number[]> {
  const reliance: StatOptions = { copiesMin: copiesMin || undefined, intent: asParts ? 'hold' : 'keep' };
  refuseTooMany(asked.count, limits.digestsPerRequestCountMax, 'digests');
  // Slices that are looked up at once share one turn of the event loop.
  const sliceCount = Math.ceil(limits.lookupSliceCountMax / negotiateConcurrency);
  const starts: number[] = [];
  for (let start = 0; start < asked.count; start += sliceCount) starts.push(start);
  const found = await concurrently(starts, negotiateConcurrency, signal, async (start) => {
    const end = Math.min(asked.count, start + sliceCount);
    await lookups.take(end - start);
    return missingInSlice(store, asked, start, end, reliance);
  });
  const seen = new SeenDigests(asked);
  const missing: number[] = [];
  for (const slice of found) {
    await lookups.take(slice.length);
    for (const index of slice) if (seen.add(index)) missing.push(index);
  }
  return missing;
}

/** Answers only indexes: the garbage collector would copy all missing digests while other slices are looked up. */
async function missingInSlice(
  store: LookupDeps['store'],
  asked: AskedDigests,
  start: number,
  end: number,
  reliance: StatOptions,
): Promise<number[]> {
  const digests: Digest[] = [];
  for (let index = start; index < end; index++) digests.push(asked.at(index));
  const hashes = digests.map(({ hash }) => hash);
  const stats = await store.stat(hashes, reliance);
  const missing: number[] = [];
  for (let i = 0; i < digests.length; i++) if (stats[i]?.size !== digests[i]!.size) missing.push(start + i);
  return missing;
}

/**
 * Digests met before. A part of the hash is the key, since numbers cost much less than texts. The rare digests that share it with
 * another one are kept apart.
 */
class SeenDigests {
  readonly #first = new Map<number, number>();
  readonly #others = new Set<string>();

  constructor(private readonly asked: AskedDigests) {}

  /** False when the digest with this index was met before, under another. */
  add(index: number): boolean {
    const digest = this.asked.at(index);
    const { hash } = digest;
    // As many bits as a number holds.
    const key =
      (hash[0]! | (hash[1]! << 8) | (hash[2]! << 16)) * 2 ** 28 +
      (hash[3]! | (hash[4]! << 8) | (hash[5]! << 16) | ((hash[6]! & 15) << 24));
    const first = this.#first.get(key);
    if (first === undefined) {
      this.#first.set(key, index);
      return true;
    }
    const other = this.asked.at(first);
    if (hashesEqual(other.hash, hash) && other.size === digest.size) return false;
    const countBefore = this.#others.size;
    return this.#others.add(digestKey(digest)).size > countBefore;
  }
}

/** `too_large` when a request lists more than it may. */
export function refuseTooMany(count: number, countMax: number, things: string): void {
  if (count > countMax) throw new CairnError('too_large', `${count} ${things} in one request, at most ${countMax}`);
}
