import { describe, expect } from 'vitest';
import { checksumOf } from '../../../src/api/s3/checksums.js';
import { combineCrcs } from '../../../src/api/s3/combine-crcs.js';
import { itRandom } from '../../support/simulation/it-random.js';

describe.each(['crc32', 'crc32c', 'crc64nvme'] as const)('%s', (algorithm) => {
  itRandom('combines the CRCs of parts into that of their bytes', 20, async (random) => {
    const sizes = Array.from({ length: random.between(1, 5) }, () => random.below(random.pick([2, 300, 100_000])));
    const contents = sizes.map((size) => random.bytes(size));
    const parts = await Promise.all(
      contents.map(async (bytes) => ({
        checksum: Buffer.from(await checksumOf(algorithm, [bytes]), 'base64'),
        size: bytes.length,
      })),
    );
    expect(combineCrcs(algorithm, parts).toString('base64')).toBe(await checksumOf(algorithm, contents));
  });
});
