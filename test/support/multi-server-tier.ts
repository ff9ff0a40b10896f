// Keeps clusters out of the tiers whose files run concurrently.

import { expect } from 'vitest';
import { tierOf } from '../ci/tiers.js';

/** Throws unless the running file is a multi-server test. */
export function requireMultiServerTier(): void {
  const file = String(expect.getState().testPath);
  if (tierOf(file) !== 'multi-server') throw new Error(`${file} starts a cluster: name it *.multi-server.test.ts`);
}
