// For tests of what happens at a limit that is expensive to reach. The limit must be in a group of src/base/limits/.

import { onTestFinished } from 'vitest';

type Changes<Group> = Partial<Record<keyof Group, number>>;

/** Applies to this thread, and only where the code reads the limit after the call. Returns a function that undoes it. */
export function changeLimits<Group extends object>(group: Group, changes: Changes<NoInfer<Group>>): () => void {
  const original = Object.fromEntries(Object.entries(group).filter(([name]) => name in changes));
  Object.assign(group, changes);
  return () => void Object.assign(group, original);
}

/** Like `changeLimits`, until the test ends. */
export function lowerLimits<Group extends object>(group: Group, lower: Changes<NoInfer<Group>>): void {
  onTestFinished(changeLimits(group, lower));
}
