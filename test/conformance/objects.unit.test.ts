// The object store suite on the in-memory store, plain and behind the fault injector with all faults off.

import { systemClock } from '../../src/base/clock.js';
import { FaultyObjectStore, type ObjectFaults } from '../support/bucket/faulty-object-store.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { seededRandom } from '../support/simulation/random.js';
import { objectStoreSuite } from './objects.js';

const calm: ObjectFaults = {
  usualMilliseconds: 0,
  slowMilliseconds: 0,
  lateMilliseconds: 0,
  slow: 0,
  refused: 0,
  responseLost: 0,
  late: 0,
  repeated: 0,
};

objectStoreSuite({ name: 'MemoryObjectStore', open: async () => new MemoryObjectStore() });
objectStoreSuite({
  name: 'FaultyObjectStore',
  open: async () =>
    new FaultyObjectStore({
      inner: new MemoryObjectStore(),
      random: seededRandom(1),
      clock: systemClock,
      faults: calm,
    }),
});
