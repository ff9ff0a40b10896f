// Little-endian 64-bit integers, handled as two 32-bit halves because `BigInt` is several times slower.

const half = 2 ** 32;

/** `value` must be a non-negative safe integer. */
export function writeUint64(target: Buffer, offset: number, value: number): void {
  target.writeUInt32LE(value >>> 0, offset);
  target.writeUInt32LE(Math.floor(value / half), offset + 4);
}

export function readUint64(source: Buffer, offset: number): number {
  return source.readUInt32LE(offset) + source.readUInt32LE(offset + 4) * half;
}
