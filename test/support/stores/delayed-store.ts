// A store behind a slow link or on a slow disk. Like a sync, a delay does not end on the caller's signal.

import type {
  BlobSource,
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
} from '../../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../../src/base/store/forwarding-store.js';

export interface Delays {
  /** Awaited for the bytes of each write, and for each piece of a stream. It may throw. */
  write(bytes: number): Promise<unknown> | undefined;
  readonly read?: (() => Promise<unknown>) | undefined;
}

export class DelayedStore extends ForwardingStore {
  constructor(
    store: BlobStore,
    private readonly delays: Delays,
  ) {
    super(store);
  }

  override async write(source: BlobSource, options?: WriteOptions) {
    if (!(source instanceof Uint8Array)) return super.write(this.#delayed(source), options);
    await this.delays.write(source.length);
    return super.write(source, options);
  }

  async *#delayed(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of source) {
      await this.delays.write(piece.length);
      yield piece;
    }
  }

  override async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions) {
    await this.delays.write(blobs.reduce((sum, { bytes }) => sum + bytes.length, 0));
    return super.writeMany(blobs, options);
  }

  override async stat(...query: Parameters<BlobStore['stat']>) {
    await this.delays.read?.();
    return super.stat(...query);
  }

  override async open(...query: Parameters<BlobStore['open']>) {
    await this.delays.read?.();
    return super.open(...query);
  }
}
