// Partitions are hash ranges, and a placement survives encoding and decoding.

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
import { seededRandom } from '../../../support/simulation/random.js';

it.each([0, 1, 8, 13, 16])('every hash sorts after lastBefore of its partition, with 2^%d partitions', (bits) => {
  const random = seededRandom(bits);
  for (let i = 0; i < 100; i++) {
    const hash = toHash(random.bytes(32));
    const partition = partitionOf({ bits }, hash);
    const before = lastBefore({ bits }, partition);
    expect(before === undefined ? 0 : partitionOf({ bits }, before)).toBe(Math.max(0, partition - 1));
    expect(Buffer.compare(before ?? new Uint8Array(0), hash)).toBe(-1);
  }
});

it('round-trips, and fits into one transaction for a thousand nodes', () => {
  const random = seededRandom(1);
  const some = (count: number) => Array.from({ length: count }, () => `node-${random.below(1000)}`);
  const partitions = Array.from({ length: 2 ** 14 }, () => ({
    replicas: some(3),
    joining: some(random.below(2)),
    leaving: some(random.below(2)),
  }));
  const placement: Placement = { bits: 14, partitions };
  const value = encodePlacement(placement);
  expect(isDeepStrictEqual(decodePlacement(value), placement)).toBe(true);
  expect(() => checkTxn({ success: [{ kind: 'put', key: textKey(placementKey), value }] })).not.toThrow();
});

it('is rejected if it has the wrong number of partitions', () => {
  const partition = { replicas: ['a'], joining: [], leaving: [] };
  expect(() => decodePlacement(encodePlacement({ bits: 1, partitions: [partition] }))).toThrow(
    expect.objectContaining({ code: 'corrupt' }),
  );
});
