import { createCRC32, createCRC64 } from 'hash-wasm';
import { describe, expect, it } from 'vitest';
import { loadCrc } from '../../../src/api/s3/wasm-crc.js';
import { itRandom } from '../../support/simulation/it-random.js';

// `check` is the published CRC of the digits 1 to 9.
describe.each([
  { algorithm: 'crc32c', check: 'e3069283', withTables: () => createCRC32(0x82f63b78) },
  { algorithm: 'crc64nvme', check: 'ae8b14860a799888', withTables: () => createCRC64('9a6c9329ac4bc9b5') },
] as const)('$algorithm', ({ algorithm, check, withTables }) => {
  it('has the published check value, and is zero for no bytes', async () => {
    const start = await loadCrc(algorithm);
    const [digits, empty] = [start(), start()];
    digits.update(Buffer.from('123456789'));
    expect(digits.digest().toString('hex')).toBe(check);
    expect(empty.digest().toString('hex')).toBe('0'.repeat(check.length));
  });

  itRandom('gives interleaved checksums the CRCs that tables give', 40, async (random) => {
    const start = await loadCrc(algorithm);
    const pairs = [
      { folded: start(), expected: await withTables() },
      { folded: start(), expected: await withTables() },
    ];
    for (let count = random.below(12); count > 0; count--) {
      const { folded, expected } = random.pick(pairs);
      const bytes = random.bytes(random.pick([65_536, random.below(20), random.below(4000), random.below(200_000)]));
      folded.update(bytes);
      expected.update(bytes);
    }
    for (const { folded, expected } of pairs) expect(folded.digest().toString('hex')).toBe(expected.digest());
  });
});
