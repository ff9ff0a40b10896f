// The interface of a Zstandard implementation. Every engine reads the frames of every other. `zstd.ts` picks one. All
// methods write to the start of the caller's `target`, and return the length that they have written.

export interface ZstdEngine {
  readonly name: 'node' | 'wasm';
  /** Writes one frame that declares its content size. `target` must have at least `frameBytesMax` bytes. */
  compress(bytes: Uint8Array, level: number, target: Uint8Array): number;
  /** Decompresses exactly one complete frame. Returns undefined if its content does not fit, and throws if it is invalid. */
  decompressFrame(frame: Uint8Array, target: Uint8Array): number | undefined;
  /** The decoder allocates the frame's window, so the caller must have checked the frame's header. */
  openDecoder(): FrameDecoder;
}

/** Decompresses one frame of any length. */
export interface FrameDecoder {
  /**
   * Takes the next part of the frame: its header, one whole block, or its checksum. `target` must have at least
   * `blockBytesMax` bytes. Throws if the part is invalid.
   */
  decode(part: Uint8Array, target: Uint8Array): number;
  /** Frees the decoder's memory. Must be called once. */
  close(): void;
}
