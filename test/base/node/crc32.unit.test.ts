import { crc32 as nodeCrc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import { type Crc32, crc32, crc32OfRange, nativeCrc32 } from '../../../src/base/node/crc32.js';
import { describeWith } from '../../support/runner/shared.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);

function suite(checksum: Crc32): void {
  it('matches the known check value', () => {
    expect(checksum(Buffer.from('123456789'))).toBe(0xcbf43926);
  });

  it.each([0, 1, 63, 64, 65, 127, 4096, 65_536, 100_003])(
    'of %i bytes is that of zlib, in one piece and in two',
    (size) => {
      const bytes = random.bytes(size);
      const want = nodeCrc32(bytes);
      expect(checksum(bytes)).toBe(want);
      const cut = random.below(size + 1);
      expect(checksum(bytes.subarray(cut), checksum(bytes.subarray(0, cut)))).toBe(want);
    },
  );

  it('is unchanged by empty input', () => {
    expect(checksum(new Uint8Array(0), 77)).toBe(77);
  });

  it('reads shared memory', () => {
    const bytes = random.bytes(1000);
    const shared = new Uint8Array(new SharedArrayBuffer(1000));
    shared.set(bytes);
    expect(checksum(shared)).toBe(nodeCrc32(bytes));
  });
}

describeWith('crc32', 'zlib', crc32, suite);
describeWith<Crc32>(
  'crc32OfRange',
  'zlib',
  (bytes, before) =>
    crc32OfRange(Buffer.concat([Buffer.from('head'), bytes, Buffer.from('rest')]), 4, 4 + bytes.length, before),
  suite,
);
describeWith('native crc32', '@node-rs/crc32', nativeCrc32, suite);
