// Throws on import if an application has bundled the server, whose other modules would fail without naming the remedy.
// The build keeps this module in a chunk of its own, so that it runs before them.

import { ownFile } from '../base/node/own-file.js';

ownFile(import.meta.url, 'request-worker.js', 'cairn/server');
