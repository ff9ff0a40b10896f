// For tests of what happens at a limit that is expensive to reach.

import { onTestFinished } from 'vitest';
import { limits } from '../../src/base/limits.js';

/** Applies to this thread until the test ends, and only where the code reads the limit after the call. */
export function lowerLimits(lower: Partial<Record<keyof typeof limits, number>>): void {
  const original = { ...limits };
  Object.assign(limits, lower);
  onTestFinished(() => void Object.assign(limits, original));
}
