// Copies all blobs that one server has, and another lacks. Parts stay parts. Nothing is sent twice, so a copy that was broken off goes on
// where it was.

import { type BlobReader, type Copied, type CopyDeps, copyBlobs } from '../../backup/copy-blobs.js';
import { type BlobHash, type Digest, formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { RemoteStore } from '../../client/remote-store.js';
import { damagedAt } from './damaged-blobs.js';

/** Reads a server's blobs. */
export function readerAt(client: CairnClient, signal: AbortSignal): BlobReader {
  return {
    readSmall: (digests) => client.readBatch(digests, { signal }),
    read: (digest) => client.get(digest, { signal }),
  };
}

/** Fails unless the other server has all of them in the end. Blobs that are stored or deleted meanwhile may or may not be copied. */
export async function moveBlobs(
  from: CairnClient,
  to: CairnClient,
  { signal, progress }: Pick<CopyDeps, 'progress'> & { readonly signal: AbortSignal },
): Promise<Copied> {
  const copy = {
    ...{ from: readerAt(from, signal), to: new RemoteStore({ client: to, durability: 'disk' }), signal, progress },
    onLost(_: Digest, error: CairnError | undefined) {
      // What was deleted meanwhile is none to copy.
      if (error !== undefined) throw error;
    },
  };
  const kept = await copyBlobs({ ...copy, collectable: undefined }, keptBlobs(from, signal));
  const collectable = await copyBlobs({ ...copy, collectable: true }, from.list({ partsOnly: true, signal }));
  return { blobs: kept.blobs + collectable.blobs, bytes: kept.bytes + collectable.bytes };
}

export async function* keptBlobs(client: CairnClient, signal: AbortSignal): AsyncGenerator<Digest> {
  for await (const page of pagesOf(client.list({ signal }))) {
    const stats = await client.stat(page.map(hashOf), { withoutParts: true, signal });
    yield* page.filter((_, index) => stats[index] !== undefined);
  }
}

/** Gives the other server the keys of build tools and the SHA-256 aliases. */
export async function moveNotes(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<void> {
  const [source, target] = await Promise.all([from.retention(), to.retention()]);
  for await (const page of pagesOf(source.notes({ signal }))) {
    await target.writeNotes(page, { signal }).catch((cause: unknown) => {
      if (errorCode(cause) !== 'unimplemented') throw cause;
      const message = 'the other server cannot take git-lfs objects and keys of build tools: upgrade it';
      throw new CairnError('unimplemented', message, { cause });
    });
  }
}

/** The blobs that are damaged on the first server, and that the other one lacks. */
export async function findUnmoved(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<Digest[]> {
  const unmoved: Digest[] = [];
  for await (const page of pagesOf(damagedAt(from, signal))) {
    const there = await to.stat(page.map(hashOf), { signal });
    unmoved.push(...page.filter((_, index) => there[index] === undefined));
  }
  return unmoved;
}

/** Fails with `failed_precondition` if the other server lacks one of the first one's blobs. */
export async function checkCopies(from: CairnClient, to: CairnClient, signal: AbortSignal): Promise<number> {
  let count = 0;
  for await (const page of pagesOf(from.list({ signal }))) {
    const there = await to.stat(page.map(hashOf), { signal });
    const lacking = page.find(({ size }, index) => there[index]?.size !== size);
    if (lacking !== undefined) {
      throw new CairnError('failed_precondition', `${formatHash(lacking.hash)} has not arrived: try again`);
    }
    count += page.length;
  }
  return count;
}

async function* pagesOf<T>(items: AsyncIterable<T>): AsyncGenerator<T[]> {
  let page: T[] = [];
  for await (const item of items) {
    page.push(item);
    if (page.length < limits.batchItemsCountMax) continue;
    yield page;
    page = [];
  }
  if (page.length > 0) yield page;
}

const hashOf = ({ hash }: Digest): BlobHash => hash;
