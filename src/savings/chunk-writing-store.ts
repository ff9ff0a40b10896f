// The bottom of the store stack. It passes an edited blob or a splice to its own writer, and every other blob to the backend.

import type { BlobSource, WriteOptions, WriteResult } from '../base/store/blob-store.js';
import { ForwardingStore } from '../base/store/forwarding-store.js';

export class ChunkWritingStore extends ForwardingStore {
  override write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const writer = options?.asChunks;
    return writer === undefined || source instanceof Uint8Array ? super.write(source, options) : writer.write(source);
  }
}
