// Setup for all test files: a fast path for `expect` on equal byte arrays. The default element-wise comparison would
// dominate many tests. Unequal arrays still get a diff.

import { expect } from 'vitest';

const installed = Symbol.for('cairn.equalBytes');

// Files that share a process share its testers.
if (!Object.hasOwn(globalThis, installed)) {
  Object.defineProperty(globalThis, installed, { value: true });
  expect.addEqualityTesters([
    (a: unknown, b: unknown) =>
      a instanceof Uint8Array &&
      b instanceof Uint8Array &&
      a.constructor === b.constructor &&
      Buffer.compare(a, b) === 0
        ? true
        : undefined,
  ]);
}
