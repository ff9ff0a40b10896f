import { beforeEach, expect, it } from 'vitest';
import { type BlobHash, type Digest, hashesEqual, hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import type {
  BlobSource,
  BlobStat,
  StatOptions,
  WriteOptions,
  WriteResult,
} from '../../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../../src/base/store/forwarding-store.js';
import { type Manifest, ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { refuseMissingChunks } from '../../../src/names/file/missing-chunks.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

/** A store with under-replicated blobs: readable, but missing from `stat` until they are written again. */
class ScarceStore extends ForwardingStore {
  readonly scarce = new Set<string>();

  override async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    const stats = await super.stat(hashes, options);
    return stats.map((stat, at) =>
      options?.intent === 'hold' && this.scarce.has(hashHex(hashes[at]!)) ? undefined : stat,
    );
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const written = await super.write(source, options);
    if (options?.collectable) this.scarce.delete(hashHex(written.digest.hash));
    return written;
  }
}

let store: ScarceStore;
let chunks: Digest[];
let manifest: Manifest;
beforeEach(async () => {
  store = new ScarceStore(new MemoryStore());
  const builder = new ManifestBuilder(store);
  chunks = [];
  for (const text of ['one', 'two', 'three']) {
    const bytes = Buffer.from(text);
    const digest = digestBlob(bytes);
    await store.write(bytes, { expect: digest, collectable: true });
    await builder.add({ digest, sha256: new Uint8Array(32) });
    chunks.push(digest);
  }
  manifest = await builder.finish();
});

it('rewrites chunks and nodes that have too few reachable replicas', async () => {
  for (const hash of [manifest.root, chunks[1]!.hash, chunks[2]!.hash]) store.scarce.add(hashHex(hash));
  await refuseMissingChunks(store, manifest);
  expect([...store.scarce]).toEqual([]);
});

it('reports a missing chunk', async () => {
  await store.delete([chunks[1]!.hash]);
  await expect(refuseMissingChunks(store, manifest)).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining(hashHex(chunks[1]!.hash)),
  });
});

it('requires a new upload if a chunk is damaged', async () => {
  const digest = chunks[1]!;
  store.scarce.add(hashHex(digest.hash));
  const open = store.open.bind(store);
  const read = () => Promise.reject(new CairnError('corrupt', 'it is damaged'));
  store.open = async (hash) =>
    hashesEqual(hash, digest.hash) ? { digest, localPath: undefined, read, close: async () => {} } : open(hash);
  await expect(refuseMissingChunks(store, manifest)).rejects.toMatchObject({ code: 'conflict' });
});
