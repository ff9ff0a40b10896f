// For tests that measure memory. Test files share processes, and the garbage of earlier files must not count.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

/** Resolves when unreachable objects are freed, with the buffers and native state that they own. */
export async function collectGarbage(): Promise<void> {
  gc();
  await new Promise(setImmediate);
}
