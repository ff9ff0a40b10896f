import { composedWireSuite } from './wire-composed.js';

composedWireSuite({ lane: true, workers: 0, http2: 'node' }, 'gRPC and JSON');
