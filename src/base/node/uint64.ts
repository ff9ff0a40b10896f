// Whole numbers in 8 bytes, the lowest byte first. Each is two halves, since a `BigInt` for each number costs several times as much.

const half = 2 ** 32;

/** `value` is a safe integer, 0 or more. */
export function writeUint64(target: Buffer, offset: number, value: number): void {
  target.writeUInt32LE(value >>> 0, offset);
  target.writeUInt32LE(Math.floor(value / half), offset + 4);
}

export function readUint64(source: Buffer, offset: number): number {
  return source.readUInt32LE(offset) + source.readUInt32LE(offset + 4) * half;
}
