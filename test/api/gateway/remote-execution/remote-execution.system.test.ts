import { describe } from 'vitest';
import { remoteExecutionSuite } from './remote-execution-suite.js';

describe.each([true, false])('fast path: %s', (fastPath) =>
  remoteExecutionSuite({ fastPath, withLargeMessages: true }),
);
