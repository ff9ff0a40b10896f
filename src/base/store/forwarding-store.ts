// A `BlobStore` that forwards every call to another store. Decorators extend it and override what they change. A decorator that
// changes `open` has to change `readNow` and `readRangeNow` as well.

import type { BlobHash, Digest } from '../digest.js';
import type { CairnError } from '../errors.js';
import type { ByteRange } from '../range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  ChunkAt,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  OpenOptions,
  Prefetch,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from './blob-store.js';

export abstract class ForwardingStore implements BlobStore {
  protected readonly store: BlobStore;

  constructor(store: BlobStore) {
    this.store = store;
  }

  stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return this.store.stat(hashes, options);
  }

  open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    return this.store.open(hash, options);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    return this.store.readNow?.(hash, target);
  }

  readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    return this.store.readRangeNow?.(digest, range, scratch);
  }

  prefetch(range: ByteRange, chunks: AsyncIterator<ChunkAt>): Prefetch | undefined {
    return this.store.prefetch?.(range, chunks);
  }

  write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return this.store.write(source, options);
  }

  writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    return this.store.writeMany(blobs, options);
  }

  delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.store.delete(hashes, options);
  }

  list(options: ListOptions): Promise<Digest[]> {
    return this.store.list(options);
  }

  usage(): Promise<StoreUsage> {
    return this.store.usage();
  }

  close(): Promise<void> {
    return this.store.close();
  }
}
