// Short and long keys go different ways, which must come to the same.

import { expect } from 'vitest';
import { compareKeys, keyName } from '../../src/meta/keys.js';
import { itRandom } from '../support/it-random.js';

itRandom('keys have the order and the names that Node gives their bytes', 300, (random) => {
  const shared = random.bytes(random.below(400));
  const anyKey = () => Uint8Array.from([...shared, ...random.bytes(random.below(3))]);
  const [a, b] = [anyKey(), anyKey()];
  expect(compareKeys(a, b)).toBe(Buffer.compare(a, b));
  expect(keyName(a)).toBe(Buffer.from(a).toString('latin1'));
});
