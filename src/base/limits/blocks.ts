// Numbered files.

const mib = 1024 * 1024;

export const blocksLimits = {
  /** Bytes of a block: an answer that has nothing else still fits `responseBytesMax`. */
  numberedBlockBytesMax: 3 * mib - 64,
  /** Blocks of one StreamWrite: their numbers fit into its answer. */
  blocksPerStreamCountMax: 262_144,
  /** Blocks of one StreamWrite that are being stored while the next are read. */
  blocksConcurrencyMax: 8,
} as const;
