// The interface of a Zstandard implementation. Every engine reads the frames of every other. `zstd.ts` picks one.

export interface ZstdEngine {
  readonly name: 'node' | 'wasm';
  /** Returns one frame that declares its content size. */
  compress(bytes: Uint8Array, level: number): Uint8Array;
  /**
   * Decompresses exactly one complete frame. Returns undefined if it holds more than `sizeBytesMax`, and throws if it is
   * invalid. The result may be the engine's own memory, and is valid only until the next call.
   */
  decompressFrame(frame: Uint8Array, sizeBytesMax: number): Uint8Array | undefined;
  /** The decoder allocates the frame's window, so the caller must have checked the frame's header. */
  openDecoder(): FrameDecoder;
}

/** Decompresses one frame of any length. */
export interface FrameDecoder {
  /**
   * Takes the next part of the frame: its header, one whole block, or its checksum. Returns the content of that part,
   * which the caller owns. Rejects if the part is invalid.
   */
  decode(part: Uint8Array): Promise<Uint8Array>;
  /** Frees the decoder's memory. Must be called once. */
  close(): void;
}
