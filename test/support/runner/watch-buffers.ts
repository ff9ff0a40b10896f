// Setup for every test file: fails the file if its code never returns a pooled buffer. A server that runs in a child
// process or in a worker overwrites returned buffers too, but is not checked for leaks.

import { afterAll } from 'vitest';
import { abandonBuffer, unreturnedBuffers } from '../../../src/base/node/buffers.js';
import { killedWork } from '../simulation/killed-work.js';

/** Sockets release their buffers shortly after their test has closed them. */
const [attemptsCount, pauseMilliseconds] = [200, 25];
const { setTimeout } = globalThis;

// Hooks run in reverse order, so this one follows those of the file.
afterAll(async () => {
  const isExempt = killedWork.exists;
  killedWork.exists = false;
  for (let attempt = 0; !isExempt && attempt < attemptsCount && unreturnedBuffers().size > 0; attempt++) {
    await new Promise((resolve) => setTimeout(resolve, pauseMilliseconds));
  }
  const leaks = [...unreturnedBuffers()];
  for (const [buffer] of leaks) abandonBuffer(buffer);
  const stacks = new Set(leaks.map(([, { stack }]) => stack?.replace(/.*/, '')));
  if (leaks.length > 0 && !isExempt)
    throw new Error(`${leaks.length} buffers were never returned:${[...stacks].join('\n')}`);
});
