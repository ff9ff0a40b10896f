// Keeps clusters out of the tiers whose files run concurrently.

import { expect } from 'vitest';
import { tierOf } from '../../ci/tiers.js';

/** Throws unless the running file is a multi-server test. */
export function requireMultiServerTier(): void {
  const file = String(expect.getState().testPath);
  // The one cluster of `npm test` expects elections at any time.
  if (file.endsWith('/three-nodes.integration.test.ts')) return;
  if (tierOf(file) !== 'multi-server') throw new Error(`${file} starts a cluster: name it *.multi-server.test.ts`);
}
