// The interface of a Zstandard implementation. Every engine reads the frames of every other. `zstd.ts` picks one.

export interface ZstdEngine {
  readonly name: 'node' | 'wasm';
  /** Returns one frame that declares its content size. */
  compress(bytes: Uint8Array, level: number): Uint8Array;
  /**
   * Decompresses exactly one complete frame. Throws if it is invalid or holds more than `sizeBytesMax`. The result may
   * be the engine's own memory, and is valid only until the next call.
   */
  decompressFrame(frame: Uint8Array, sizeBytesMax: number): Uint8Array;
}
