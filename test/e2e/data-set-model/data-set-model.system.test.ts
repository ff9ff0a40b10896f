// People who share a data set lose no work. shared-data-set.ts has the steps and the rules.

import { expect } from 'vitest';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { startModel } from './start-model.js';

const model = startModel(suiteDirectory('data-set-model'));

itRandom('no command loses a change of either side unasked', 2, model.run, () => {
  expect([...model.events]).toEqual(expect.arrayContaining(['sync succeeds', 'checkout succeeds', 'checkout fails']));
});
