// Decompresses Snappy (see its format_description.txt): the length, then a sequence of literals and back-references.

/** Throws a `RangeError` if the input is damaged. */
export function decompressSnappy(input: Buffer): Buffer {
  let at = 0;
  const take = (count: number): number => {
    if (at + count > input.length) throw new RangeError('the compressed data is truncated');
    at += count;
    return count === 0 ? 0 : input.readUIntLE(at - count, count);
  };
  let length = 0;
  for (let factor = 1; ; factor *= 128) {
    const byte = take(1);
    length += (byte & 127) * factor;
    if (byte < 128) break;
  }
  const output = Buffer.alloc(length);
  let filled = 0;
  const checkFits = (count: number) => {
    if (filled + count > length) throw new RangeError('the compressed data exceeds its declared length');
  };
  while (at < input.length) {
    const tag = take(1);
    const kind = tag & 3;
    if (kind === 0) {
      const short = tag >>> 2;
      const count = 1 + (short < 60 ? short : take(short - 59));
      checkFits(count);
      if (at + count > input.length) throw new RangeError('the compressed data is truncated');
      input.copy(output, filled, at, at + count);
      at += count;
      filled += count;
      continue;
    }
    const count = kind === 1 ? 4 + ((tag >>> 2) & 7) : 1 + (tag >>> 2);
    const distance = kind === 1 ? ((tag >>> 5) << 8) + take(1) : take(kind === 2 ? 2 : 4);
    checkFits(count);
    if (distance === 0 || distance > filled) throw new RangeError('the compressed data has an invalid back-reference');
    // Byte by byte, since source and destination may overlap.
    for (let end = filled + count; filled < end; filled++) output[filled] = output[filled - distance]!;
  }
  if (filled < length) throw new RangeError('the compressed data is shorter than its declared length');
  return output;
}
