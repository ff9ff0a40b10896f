// Groups are ranges of hashes, and a placement survives being written and read.

import { isDeepStrictEqual } from 'node:util';
import { expect, it } from 'vitest';
import { toHash } from '../../../../src/base/digest.js';
import { checkTxn } from '../../../../src/meta/check-txn.js';
import { textKey } from '../../../../src/meta/keys.js';
import {
  decodePlacement,
  encodePlacement,
  lastBefore,
  type Placement,
  partitionOf,
  placementKey,
} from '../../../../src/store/replicated/placement/placement.js';
import { seededRandom } from '../../../support/random.js';

it.each([0, 1, 8, 13, 16])('every hash is behind the last one before its group, with 2^%d groups', (bits) => {
  const random = seededRandom(bits);
  for (let i = 0; i < 100; i++) {
    const hash = toHash(random.bytes(32));
    const group = partitionOf({ bits }, hash);
    const before = lastBefore({ bits }, group);
    expect(before === undefined ? 0 : partitionOf({ bits }, before)).toBe(Math.max(0, group - 1));
    expect(Buffer.compare(before ?? new Uint8Array(0), hash)).toBe(-1);
  }
});

it('is read as it was written, and fits into one transaction for a thousand nodes', () => {
  const random = seededRandom(1);
  const some = (count: number) => Array.from({ length: count }, () => `node-${random.below(1000)}`);
  const groups = Array.from({ length: 2 ** 14 }, () => ({
    replicas: some(3),
    joining: some(random.below(2)),
    leaving: some(random.below(2)),
  }));
  const placement: Placement = { bits: 14, groups };
  const value = encodePlacement(placement);
  expect(isDeepStrictEqual(decodePlacement(value), placement)).toBe(true);
  expect(() => checkTxn({ success: [{ kind: 'put', key: textKey(placementKey), value }] })).not.toThrow();
});

it('is refused with another number of groups than it should have', () => {
  const group = { replicas: ['a'], joining: [], leaving: [] };
  expect(() => decodePlacement(encodePlacement({ bits: 1, groups: [group] }))).toThrow(
    expect.objectContaining({ code: 'corrupt' }),
  );
});
