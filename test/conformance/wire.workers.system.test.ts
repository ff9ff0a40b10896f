import { composedWireSuite } from './wire-composed.js';

composedWireSuite({ lane: true, workers: 2 }, 'a face of each protocol');
