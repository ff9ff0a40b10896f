import type { Quota } from '../../../src/base/store/quota.js';

export const boundlessQuota: Quota = {
  bytesMax: 2 ** 40,
  isCrowded: false,
  isExhausted: false,
  want() {},
  isWanted: () => false,
  hasSpace: () => true,
  take() {},
  async takeAfterEviction() {},
  settle() {},
  onSpaceFreed() {},
};
