import { expect, it } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import {
  boundedCopy,
  copyLeases,
  mergeLeases,
  resetLeases,
  savedBlobWords,
} from '../../../src/store/eviction/saved-leases.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { seededRandom } from '../../support/simulation/random.js';

it('hands over every active lease in a copy that lists only some blobs', () => {
  lowerLimits(gcLimits, { handedOverBlobsCountMax: 10 });
  const random = seededRandom(1);
  const hashes = Array.from({ length: 100 }, () => toHash(random.bytes(32)));
  const [leaving, staying] = [new Leases(shareLeases(60)), new Leases(shareLeases(60))];
  for (const leases of [leaving, staying]) resetLeases(leases, 0);
  leaving.grant(hashes.slice(0, 50));
  for (const hash of hashes.slice(50)) leaving.touch(hash);
  const copy = boundedCopy(copyLeases(leaving));
  expect(copy.blobs).toHaveLength(10 * savedBlobWords);
  mergeLeases(staying, copy);
  expect(hashes.filter((hash) => staying.isActive(hash))).toEqual(hashes.slice(0, 50));
});
