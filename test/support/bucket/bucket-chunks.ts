// Stores blobs of a bucket as chunks, without claims, for tests that collect no garbage.

import { concatBytes } from '../../../src/base/bytes.js';
import type { BlobHash } from '../../../src/base/digest.js';
import { blobPieces } from '../../../src/base/store/blob-pieces.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { type Manifest, ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';

export const noPause = async () => {};

/** The lengths of three chunks of about equal size. */
export function thirdsOf(size: number): number[] {
  const third = Math.floor(size / 3);
  return [third, third, size - 2 * third];
}

/** Stores the thirds of the bytes, and their manifest. */
export async function storeChunks(store: Pick<BlobStore, 'write'>, bytes: Uint8Array): Promise<Manifest> {
  const write: BlobStore['write'] = (source, options) => store.write(source, { ...options, collectable: 'chunk' });
  const builder = new ManifestBuilder({ write });
  const chunks = thirdsOf(bytes.length).map((length, index, [third]) =>
    bytes.subarray(index * third!).slice(0, length),
  );
  for (const { digest } of await Promise.all(chunks.map((chunk) => write(chunk)))) {
    await builder.add({ digest, sha256: new Uint8Array(32) });
  }
  return builder.finish();
}

/** Converts the blob, if it exists. */
export async function convertToChunks(store: BucketStore, bytes: Uint8Array): Promise<Manifest> {
  const { encodings } = store;
  const manifest = await storeChunks(store, bytes);
  await encodings.storeChunked(digestBlob(bytes), manifest, { writer: encodings.writer });
  return manifest;
}

/** Undefined if the blob is missing. */
export async function readBytes(store: Pick<BlobStore, 'open'>, hash: BlobHash): Promise<Buffer | undefined> {
  const handle = await store.open(hash);
  if (handle === undefined) return undefined;
  try {
    const pieces: Uint8Array[] = [];
    for await (const piece of blobPieces(handle)) pieces.push(piece);
    return Buffer.from(concatBytes(pieces));
  } finally {
    await handle.close();
  }
}
