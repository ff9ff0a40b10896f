// Data that compresses and shares chunks, and a local store in memory on which to convert it.

import { createHash } from 'node:crypto';
import { concatBytes } from '../../../src/base/bytes.js';
import type { BlobHash } from '../../../src/base/digest.js';
import { blobPieces } from '../../../src/base/store/blob-pieces.js';
import type { BlobStore, NamedBlob } from '../../../src/base/store/blob-store.js';
import { type Manifest, ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import type { LocalStoreOptions } from '../../../src/store/cas/open-local-store.js';
import type { Disk } from '../../fault/machine.js';
import { type SeededRandom, seededRandom } from '../simulation/random.js';
import { openStoreIn } from '../stores/local-store.js';

export const noPause = async () => {};

/** Bytes that compress to a little over a quarter. */
export function compressibleBytes(random: SeededRandom, size: number): Uint8Array {
  const bytes = random.bytes(size);
  for (let at = 0; at < size; at += 256) bytes.fill(0x20, at + 64, at + 256);
  return bytes;
}

export function named(bytes: Uint8Array): NamedBlob {
  return { bytes, digest: digestBlob(bytes) };
}

export function openStoreOn({ fs, index }: Disk, options: Partial<LocalStoreOptions> = {}): Promise<LocalStore> {
  return openStoreIn('/data', { fs, index: index.home(), random: seededRandom(fs.operations + 1), ...options });
}

/** Undefined if the blob is missing. */
export async function readBlob(store: Pick<BlobStore, 'open'>, hash: BlobHash): Promise<Uint8Array | undefined> {
  const handle = await store.open(hash);
  if (handle === undefined) return undefined;
  try {
    const pieces: Uint8Array[] = [];
    for await (const piece of blobPieces(handle)) pieces.push(piece);
    return concatBytes(pieces);
  } finally {
    await handle.close();
  }
}

export function cut(bytes: Uint8Array, chunkBytes: number): NamedBlob[] {
  const count = Math.ceil(bytes.length / chunkBytes);
  return Array.from({ length: count }, (_, at) => named(bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes)));
}

/** Writes the chunks and their manifest. Nothing claims them, so the store must have no collector. */
export async function writeChunks(store: BlobStore, chunks: readonly NamedBlob[]): Promise<Manifest> {
  for (const result of await store.writeMany(chunks, { collectable: 'chunk' })) {
    if (result instanceof Error) throw result;
  }
  const builder = new ManifestBuilder({
    write: (bytes, options) => store.write(bytes, { ...options, collectable: 'chunk' }),
  });
  for (const { digest, bytes } of chunks) {
    await builder.add({ digest, sha256: new Uint8Array(createHash('sha256').update(bytes).digest()) });
  }
  return builder.finish();
}

/** Converts a blob to chunks of one size. Returns whether the store has done so. */
export async function storeAsChunks(store: LocalStore, { digest, bytes }: NamedBlob, chunkBytes: number) {
  const manifest = await writeChunks(store, cut(bytes, chunkBytes));
  return store.encodings.storeChunked(digest, manifest, { writer: store.encodings.writer });
}

/** Rewrites the segments of these blobs, as the conversion of cold blobs does. Returns whether it has finished. */
export async function compressSegments(
  store: LocalStore,
  cold: readonly NamedBlob[],
  isThorough = true,
): Promise<boolean> {
  const isCold = (hash: BlobHash) => cold.some(({ digest }) => Buffer.compare(digest.hash, hash) === 0);
  const survey = store.encodings.logCompression.survey({ isCold, pause: noPause }, isThorough);
  for (const { digest } of cold) await survey.add(digest.hash);
  return survey.finish(async () => true);
}
