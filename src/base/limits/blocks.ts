// Limits of the block service, which stores numbered files.

const mib = 1024 * 1024;

export const blocksLimits = {
  /** Largest block. A response with one block still fits `responseBytesMax`. */
  numberedBlockBytesMax: 3 * mib - 64,
  /** Blocks per StreamWrite call, so that their numbers fit in its response. */
  blocksPerStreamCountMax: 262_144,
  /** Blocks of one StreamWrite call that are stored concurrently while more are received. */
  blocksConcurrencyMax: 8,
} as const;
