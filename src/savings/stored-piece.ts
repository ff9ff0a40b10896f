// The pieces of an edited blob that the server has read from its own store, and that say where it has read them.
// They are byte arrays, because they pass through `BlobStore.write` and resumable uploads on their way to `writeEdited`. Each is
// a view of the given bytes, and valid as long as they are. A part or a copy of one is plain bytes, which are cut and written.

import type { Chunk } from '../format/chunk/chunk.js';

abstract class StoredPiece extends Uint8Array<ArrayBufferLike> {
  /** Makes `subarray` and `slice` return plain bytes. */
  static readonly [Symbol.species] = Uint8Array;

  constructor(bytes: Uint8Array) {
    super(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
  }
}

/** The bytes at this offset of the base. */
export class BasePiece extends StoredPiece {
  constructor(
    bytes: Uint8Array,
    readonly baseStart: number,
  ) {
    super(bytes);
  }
}

/** Exactly the bytes of this stored chunk. */
export class ChunkPiece extends StoredPiece {
  constructor(
    bytes: Uint8Array,
    readonly chunk: Chunk,
  ) {
    super(bytes);
  }
}
