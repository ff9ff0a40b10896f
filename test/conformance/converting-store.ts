// Compresses or chunks every blob before its write returns, so that the suite runs on those forms. The chunks are never
// collected, and are hidden from listings and from the number of blobs.

import { expect, it } from 'vitest';
import type { Digest } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { storeLimits } from '../../src/base/limits/store.js';
import type {
  BlobSource,
  BlobStore,
  ListOptions,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../src/base/store/forwarding-store.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { cut, noPause, readBlob, storeAsChunks } from '../support/content/converted-blobs.js';
import { MemoryStore } from '../support/stores/memory-store.js';

export class ConvertingStore extends ForwardingStore {
  /** `store` is `local`, or a worker's view of it. */
  constructor(
    store: BlobStore,
    private readonly local: LocalStore,
    private readonly forms: Set<string>,
  ) {
    super(store);
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const result = await super.write(source, options);
    await this.#convertUnlessClosed(result.digest);
    return result;
  }

  override async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions) {
    const results = await super.writeMany(blobs, options);
    await Promise.all(results.map((result) => result instanceof Error || this.#convertUnlessClosed(result.digest)));
    return results;
  }

  async #convertUnlessClosed(digest: Digest): Promise<void> {
    await this.#convert(digest).catch((error: unknown) => {
      if (errorCode(error) !== 'unavailable') throw error;
    });
  }

  async #convert(digest: Digest): Promise<void> {
    const { local } = this;
    const { hash, size } = digest;
    const isLarge = size > storeLimits.packedBlobBytesMax;
    if (local.encodings.findStored(hash)?.encoding !== undefined) return;
    const bytes = isLarge && hash[0]! % 2 === 0 ? await readBlob(local, hash) : undefined;
    if (bytes === undefined) await local.encodings.compress(hash, noPause);
    else {
      const chunkBytes = Math.ceil(size / 3.3);
      await storeAsChunks(local, { digest, bytes }, chunkBytes);
      await local.encodings.compress(cut(bytes, chunkBytes)[1]!.digest.hash, noPause);
    }
    this.forms.add(`${isLarge ? 'large' : 'small'} ${local.encodings.findStored(hash)?.encoding}`);
  }

  override list(options: ListOptions): Promise<Digest[]> {
    return super.list({ ...options, withoutChunks: true });
  }

  override async usage() {
    const { blobs, bytes } = await super.usage();
    const limit = 100_000;
    const [all, visible] = await Promise.all([this.local.list({ limit }), this.list({ limit })]);
    return { blobs: blobs - (all.length - visible.length), bytes };
  }
}

/** Receives the whole source first. Otherwise a replica would complete some overtaken writes of a cluster, but not all. */
export class BufferingStore extends ForwardingStore {
  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const buffer = new MemoryStore();
    const { digest } = await buffer.write(source, options);
    return super.write((await readBlob(buffer, digest.hash))!, options);
  }
}

/** Declare this test after the suite. */
export function itHasConverted(forms: ReadonlySet<string>): void {
  it('has run on every form', () => {
    expect([...forms]).toEqual(expect.arrayContaining(['small compressed', 'large compressed', 'large chunked']));
  });
}
