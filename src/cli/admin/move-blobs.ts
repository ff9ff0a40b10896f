// Copies blobs and key records between servers. Collectable blobs stay collectable. Blobs that the destination has are
// skipped, so an interrupted copy resumes where it stopped.

import { inBatches } from '../../base/async/in-batches.js';
import { type BlobHash, type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { type Copied, type CopyDeps, copyBlobs } from '../../store/copy/copy-blobs.js';
import { HashSet } from '../../store/gc/hash-set.js';
import { damagedAt } from './damaged-blobs.js';
import { sourceAt, targetAt } from './server-copies.js';

/** Throws if a blob cannot be copied. Blobs written or deleted concurrently may or may not be copied. */
export async function moveBlobs(
  from: CairnClient,
  to: CairnClient,
  { signal, progress }: Pick<CopyDeps, 'progress'> & { readonly signal: AbortSignal },
): Promise<Copied> {
  const copy = {
    from: await sourceAt(from, signal),
    to: await targetAt(to, signal),
    signal,
    progress,
    verified: new HashSet(),
    onLost(_: Digest, error: CairnError | undefined) {
      // Without an error, the blob was deleted concurrently.
      if (error !== undefined) throw error;
    },
  };
  const kept = await copyBlobs({ ...copy, collectable: undefined }, standaloneBlobsOf(from, signal));
  const collectable = await copyBlobs({ ...copy, collectable: true }, from.list({ partsOnly: true, signal }));
  return { blobs: kept.blobs + collectable.blobs, bytes: kept.bytes + collectable.bytes };
}

export async function* standaloneBlobsOf(client: CairnClient, signal: AbortSignal): AsyncGenerator<Digest> {
  for await (const page of pagesOf(client.list({ signal }))) {
    const stats = await client.stat(page.map(hashOf), { withoutParts: true, signal });
    yield* page.filter((_, index) => stats[index] !== undefined);
  }
}

/** Copies the key records: cache keys of build tools and SHA-256 aliases. */
export async function moveKeyRecords(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<void> {
  const [source, target] = await Promise.all([from.retention(), to.retention()]);
  for await (const page of pagesOf(source.notes({ signal }))) await target.writeNotes(page, { signal });
}

/** Returns the blobs that are damaged on the source and missing on the destination. */
export async function findUnmoved(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<Digest[]> {
  const unmoved: Digest[] = [];
  for await (const page of pagesOf(damagedAt(from, signal))) {
    const there = await to.stat(page.map(hashOf), { signal });
    unmoved.push(...page.filter((_, index) => there[index] === undefined));
  }
  return unmoved;
}

/** Returns the number of blobs checked. Throws `failed_precondition` if the destination lacks one. */
export async function checkCopied(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<number> {
  let count = 0;
  for await (const page of pagesOf(from.list({ signal }))) {
    const there = await to.stat(page.map(hashOf), { signal });
    const lacking = page.find(({ size }, index) => there[index]?.size !== size);
    if (lacking !== undefined) {
      throw new CairnError(
        'failed_precondition',
        `${formatHash(lacking.hash)} is missing on the destination: run the move again`,
      );
    }
    count += page.length;
  }
  return count;
}

const pagesOf = <T>(items: AsyncIterable<T>) => inBatches(items, protocolLimits.batchItemsCountMax);
const hashOf = ({ hash }: Digest): BlobHash => hash;
