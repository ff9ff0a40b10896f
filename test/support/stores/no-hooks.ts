// Safety hooks that never object, for the tests of other behavior.

import { noWriteRules } from '../../../src/base/names/namespace.js';

/** For a `RetainingStore` without cache keys, leases, holds or other servers. */
export const noRetentionHooks = {
  findReferenced: async () => [],
  findLeased: () => [],
  holds: { isHeld: () => false },
  shared: () => undefined,
};

export const noEvictionHooks = {
  protectedBlobs: async () => ({ has: () => false }),
  reservedBlobs: async () => undefined,
};

/** For names and cache keys without quotas, write-once namespaces or maintenance. */
export const noWriteHooks = {
  rules: { ...noWriteRules, isHit: async () => true, isEquivalent: async () => false, onWritten() {} },
  refuseWrites() {},
};
