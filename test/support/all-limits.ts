// The limits as an object that can be listed and spread.

import { limits } from '../../src/base/limits.js';

/** Returns a copy that includes the inherited limits. */
export function allLimits(): typeof limits {
  return { ...Object.getPrototypeOf(limits), ...limits };
}
