import { expect, it } from 'vitest';
import { emptyDigest } from '../../../src/base/digest.js';
import { decodeVersion, encodeVersion, type NamedTree } from '../../../src/names/tree/tree-name-rows.js';

// The type makes a new field a compile error here, since the codec may drop an optional one unnoticed.
const version: { [Field in keyof NamedTree]-?: NonNullable<NamedTree[Field]> } = {
  name: 'ml/sales',
  version: 2,
  tree: emptyDigest.hash,
  storedAt: 1000,
  host: 'builder',
  itemCount: 3,
  fileBytes: 4,
  omissions: { patterns: ['*.tmp'], paths: ['a'], incomplete: true, changedPaths: ['b'], unreadPaths: ['a'] },
  writer: { account: 'ann', credential: 'password', run: '7' },
  message: 'why',
  isEdit: true,
  lastEdit: 2,
  isRestored: true,
  wasComplete: true,
  replacedAt: 2000,
  follows: { version: 1, since: 500 },
};

it('a row keeps every field of a version', () => {
  expect(decodeVersion(encodeVersion(version))).toEqual(version);
});
