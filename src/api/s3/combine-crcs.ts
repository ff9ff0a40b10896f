// Computes the CRC of an object from the CRCs of its parts, without their bytes. A CRC is a polynomial over GF(2), and
// the CRC of two parts is `first * x^(bits in the second) + second`, modulo the algorithm's polynomial.

/** By algorithm. The highest bit is the coefficient of x^0. */
export const crcPolynomials = { crc32: 0xedb88320n, crc32c: 0x82f63b78n, crc64nvme: 0x9a6c9329ac4bc9b5n } as const;

export type CrcAlgorithm = keyof typeof crcPolynomials;

export function isCrc(algorithm: string): algorithm is CrcAlgorithm {
  return Object.hasOwn(crcPolynomials, algorithm);
}

/** The CRCs are big-endian. */
export function combineCrcs(algorithm: CrcAlgorithm, parts: readonly { checksum: Buffer; size: number }[]): Buffer {
  const polynomial = crcPolynomials[algorithm];
  const bitsCount = polynomial.toString(2).length;
  const one = 1n << BigInt(bitsCount - 1);
  const multiply = (a: bigint, b: bigint) => {
    let product = 0n;
    for (let bit = one, term = b; bit > 0n; bit >>= 1n, term = (term >> 1n) ^ ((term & 1n) * polynomial)) {
      if (a & bit) product ^= term;
    }
    return product;
  };
  /** x^(8 * size), by size. Most parts have the same one. */
  const powers = new Map([
    [0, one],
    [1, one >> 8n],
  ]);
  const powerFor = (size: number): bigint => {
    if (!powers.has(size)) powers.set(size, multiply(powerFor(Math.floor(size / 2)), powerFor(Math.ceil(size / 2))));
    return powers.get(size)!;
  };
  let whole = 0n;
  for (const { checksum, size } of parts)
    whole = multiply(whole, powerFor(size)) ^ BigInt(`0x${checksum.toString('hex')}`);
  return Buffer.from(whole.toString(16).padStart(bitsCount / 4, '0'), 'hex');
}
