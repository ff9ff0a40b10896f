// For tests of what happens at a limit that is expensive to reach.

import { onTestFinished } from 'vitest';
import { limits } from '../../src/base/limits.js';

type Changes = Partial<Record<keyof typeof limits, number>>;

/** Applies to this thread, and only where the code reads the limit after the call. Returns a function that undoes it. */
export function changeLimits(changes: Changes): () => void {
  const original = Object.fromEntries(Object.keys(changes).map((name) => [name, limits[name as keyof Changes]]));
  Object.assign(limits, changes);
  return () => void Object.assign(limits, original);
}

/** Like `changeLimits`, until the test ends. */
export function lowerLimits(lower: Changes): void {
  onTestFinished(changeLimits(lower));
}
