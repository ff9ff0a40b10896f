// A `stat` with an intent reports a blob as missing unless a quorum confirms it. Only a `stat` without one proves that a
// blob is absent, because it fails if it cannot decide.

import { type BlobHash, hashHex } from '../digest.js';
import { CairnError } from '../errors.js';
import type { BlobStat, BlobStore, Protection, StatOptions } from './blob-store.js';

type Stats = (BlobStat | undefined)[];

/** Whether the caller only reads, so that a `stat` may report a blob as missing only if that is certain. */
export function isReadLookup({ intent, protection, copiesMin }: StatOptions = {}): boolean {
  return copiesMin === undefined && (intent === undefined || (intent === 'hold' && protection !== undefined));
}

/** Holds a blob that the caller will reference. Undefined if it is absent; `unavailable` if it is merely unconfirmed. */
export async function holdBlob(
  store: Pick<BlobStore, 'stat'>,
  hash: BlobHash,
  protection?: Protection,
): Promise<BlobStat | undefined> {
  const [held] = await store.stat([hash], { intent: 'hold', protection });
  if (held !== undefined || (await store.stat([hash]))[0] === undefined) return held;
  throw new CairnError(
    'unavailable',
    `blob ${hashHex(hash)} is being deleted, or too few replicas confirm it: retry, or store it again`,
  );
}

/** Looks up a blob whose presence would acknowledge an upload. An unleased one, such as a tier's copy in an outage, is missing. */
export async function statForUpload(
  store: Pick<BlobStore, 'stat'>,
  hash: BlobHash,
  options: StatOptions,
): Promise<BlobStat | undefined> {
  const [stat] = await store.stat([hash], options);
  return stat?.isUnleased ? undefined : stat;
}

/** Completes the result of a `stat` with an intent: adds, as unleased, the blobs that `statAsReader` finds. */
export async function withReadable(
  hashes: readonly BlobHash[],
  stats: Stats,
  statAsReader: (hashes: readonly BlobHash[]) => Promise<Stats>,
): Promise<Stats> {
  const unconfirmed = hashes.filter((_, index) => stats[index] === undefined);
  if (unconfirmed.length === 0) return stats;
  const readable = (await statAsReader(unconfirmed)).map(
    (stat): BlobStat | undefined => stat && { size: stat.size, isUnleased: true },
  );
  let next = 0;
  return stats.map((stat) => stat ?? readable[next++]);
}
