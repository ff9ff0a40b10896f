import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { Leases, shareLeases } from '../../../src/store/gc/leases.js';

const blob = hashBytes(Buffer.from('a blob'));

it('a thread that stalls while granting a lease never shortens it', () => {
  const leases = new Leases(shareLeases(10));
  const slow = {
    *[Symbol.iterator]() {
      for (let second = 0; second < 5; second++) leases.advanceClock();
      leases.grant([blob]);
      yield blob;
    },
  };
  leases.grant(slow as unknown as BlobHash[]);
  expect(leases.expiryOf(blob)).toBe(5 + 10 + 1);
});
