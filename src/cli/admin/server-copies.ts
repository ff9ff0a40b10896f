// A running server as the source or the target of a copy.

import { concurrently } from '../../base/async/concurrently.js';
import type { Digest } from '../../base/digest.js';
import { toDigest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobStore, Collectable } from '../../base/store/blob-store.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { RemoteStore } from '../../client/remote-store.js';
import { type CopySource, lossIn } from '../../store/copy/copy-source.js';
import type { CopyTarget } from '../../store/copy/copy-target.js';

/** Concurrent downloads from a target that does not verify its own copies. */
const verifyingReadsConcurrencyMax = 8;

export async function sourceAt(client: CairnClient, signal: AbortSignal): Promise<CopySource> {
  const store = new RemoteStore({ client, durability: 'disk' });
  /** Only this client notices bytes that have their checksums but not their hash, so it asks the server to verify them. */
  const reportDamage = async (digests: readonly Digest[], error: unknown): Promise<never> => {
    const hashes = errorCode(error) === 'corrupt' ? digests.map(({ hash }) => hash) : [];
    // The caller needs the error of the read.
    await client.stat(hashes, { verifies: true, asParts: true, asUse: true, signal }).catch(() => {});
    throw error;
  };
  return {
    open: (hash) => store.open(hash),
    readSmall: (digests) =>
      client.readBatch(digests, { signal }).catch((error: unknown) => reportDamage(digests, error)),
    async *read(digest) {
      try {
        yield* client.get(digest, { signal });
      } catch (error) {
        await reportDamage([digest], error);
      }
    },
    forms: await client.copies({ signal }),
  };
}

export async function targetAt(
  client: CairnClient,
  signal: AbortSignal,
): Promise<CopyTarget & Pick<BlobStore, 'open'>> {
  const store = new RemoteStore({ client, durability: 'disk' });
  const copies = await client.copies({ signal });
  const { frames, chunks, trustsCopies } = await copies.acceptedForms().catch((error: unknown) => {
    // A tree may be restored through a tier, and by a writer that is no admin.
    if (!['unimplemented', 'permission_denied'].includes(errorCode(error))) throw error;
    return { frames: false, chunks: false, trustsCopies: false };
  });
  const flagOf = (collectable: Collectable | undefined) => (collectable && !chunks ? true : collectable);
  const written = (digest: Digest) => ({ digest, existed: false, durability: 'disk' }) as const;
  return {
    open: (hash) => store.open(hash),
    async stat(hashes, options) {
      const stats = await store.stat(hashes, options);
      if (!options?.verifies || !trustsCopies) return stats;
      return concurrently(hashes, verifyingReadsConcurrencyMax, signal, async (hash, at) =>
        stats[at] && (await isReadable(client, toDigest(hash, stats[at].size), signal)) ? stats[at] : undefined,
      );
    },
    async write(source, options = {}) {
      const { expect, isFrames } = options;
      const collectable = flagOf(options.collectable);
      if (expect?.size === undefined || (!isFrames && collectable !== 'chunk')) return store.write(source, options);
      const digest = toDigest(expect.hash, expect.size);
      await copies.writeStream(digest, source instanceof Uint8Array ? [source] : source, { collectable, isFrames });
      return written(digest);
    },
    async writeMany(blobs, options) {
      if (flagOf(options?.collectable) !== 'chunk') return store.writeMany(blobs, options);
      await copies.writeBatch(blobs, 'chunk');
      return blobs.map(({ digest }) => written(digest));
    },
    writeFramed: frames ? (blobs, collectable) => copies.writeBatch(blobs, flagOf(collectable)) : undefined,
    storeChunked: chunks
      ? (digest, { root }, { collectable, isSuspect }) =>
          copies.writeChunked(digest, root, collectable, { isTrusted: !isSuspect })
      : undefined,
  };
}

/** A failed read makes the server mark the blob as damaged, so that a write replaces it. */
async function isReadable(client: CairnClient, digest: Digest, signal: AbortSignal): Promise<boolean> {
  try {
    for await (const _ of client.get(digest, { signal }));
    return true;
  } catch (error) {
    lossIn(error);
    return false;
  }
}
