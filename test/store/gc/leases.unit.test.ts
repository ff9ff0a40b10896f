import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { Promises, sharePromises } from '../../../src/store/gc/leases.js';

const blob = hashBytes(Buffer.from('a blob'));

it('are never shortened by a thread that was held up while it gave one', () => {
  const promises = new Promises(sharePromises(10));
  const slow = {
    *[Symbol.iterator]() {
      for (let second = 0; second < 5; second++) promises.passSecond();
      promises.give([blob]);
      yield blob;
    },
  };
  promises.give(slow as unknown as BlobHash[]);
  expect(promises.endOf(blob)).toBe(5 + 10 + 1);
});
