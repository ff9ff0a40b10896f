// The blob store suite on a bucket: with one node, round-robin over three, with nodes that convert what they store, and
// through a worker.

import { CairnError, errorCode } from '../../src/base/errors.js';
import type { BlobStore, WriteResult } from '../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../src/base/store/forwarding-store.js';
import type { BucketStore } from '../../src/store/bucket/bucket-store.js';
import { compressedBlobBytesMin } from '../../src/store/cas/encoding/compress-blob.js';
import { convertToChunks, noPause, readBytes } from '../support/bucket/bucket-chunks.js';
import { BucketNodes, inTurns } from '../support/bucket/bucket-nodes.js';
import { bucketWorker } from '../support/bucket/bucket-worker.js';
import { blobStoreSuite } from './blob-store.js';
import { memory } from './store-rows.js';

/** Compresses every blob that it stores, or else replaces it by chunks, which it hides. */
class ConvertingStore extends ForwardingStore {
  constructor(private readonly bucket: BucketStore) {
    super(bucket);
  }

  override write: BlobStore['write'] = async (...blob) => this.#convert(await this.bucket.write(...blob));

  override writeMany: BlobStore['writeMany'] = async (...blobs) => {
    const results = await this.bucket.writeMany(...blobs);
    return Promise.all(results.map((result) => (result instanceof CairnError ? result : this.#convert(result))));
  };

  override list: BlobStore['list'] = (options) => this.bucket.list({ ...options, withoutChunks: true });

  async #convert(result: WriteResult): Promise<WriteResult> {
    const { encodings } = this.bucket;
    const { hash, size } = result.digest;
    try {
      await encodings.compress(hash, noPause);
      const isPlain = size >= compressedBlobBytesMin && encodings.findStored(hash)?.encoding !== 'compressed';
      const bytes = isPlain ? await readBytes(encodings.chunks, hash) : undefined;
      if (bytes !== undefined) await convertToChunks(this.bucket, bytes);
    } catch (error) {
      // Some tests close the store during a write.
      if (errorCode(error) !== 'unavailable') throw error;
    }
    return result;
  }
}

const variants = [
  { name: 'one node', count: 1, converts: false },
  { name: '3 nodes in turns', count: 3, converts: false },
  { name: '2 nodes in turns that convert all blobs', count: 2, converts: true },
];

for (const { name, count, converts } of variants) {
  blobStoreSuite(
    `BucketStore, ${name}`,
    async () => {
      const nodes = await BucketNodes.open();
      const startOne = async () => (converts ? new ConvertingStore(await nodes.start()) : nodes.start());
      const start = async () => inTurns(await Promise.all(Array.from({ length: count }, startOne)));
      let store = await start();
      return {
        store,
        async reopen() {
          await store.close();
          store = await start();
          return store;
        },
        close: () => nodes.close(),
      };
    },
    { ...memory.supports, durability: 'disk', completesOvertaken: true, usage: count === 1 },
  );
}

blobStoreSuite(
  'WorkerBucketStore',
  async () => {
    const nodes = await BucketNodes.open();
    let end = async () => {};
    const store = await bucketWorker((await nodes.start()).share(), (given) => {
      end = given;
    });
    return { store, close: () => end().then(() => nodes.close()) };
  },
  { ...memory.supports, durability: 'disk', completesOvertaken: true },
);
