// Short and long keys take different code paths, which must agree.

import { expect } from 'vitest';
import { compareKeys, keyName } from '../../src/meta/keys.js';
import { itRandom } from '../support/simulation/it-random.js';

itRandom("key order and names agree with Node's Buffer", 300, (random) => {
  const shared = random.bytes(random.below(400));
  const anyKey = () => Uint8Array.from([...shared, ...random.bytes(random.below(3))]);
  const [a, b] = [anyKey(), anyKey()];
  expect(compareKeys(a, b)).toBe(Buffer.compare(a, b));
  expect(keyName(a)).toBe(Buffer.from(a).toString('latin1'));
});
