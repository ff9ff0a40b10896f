// The two faces that differ most. `wire.every-face.system.test.ts` has all of them.

import { composedWireSuite } from './wire-composed.js';

composedWireSuite({ lane: true, workers: 0 }, 'gRPC and JSON');
