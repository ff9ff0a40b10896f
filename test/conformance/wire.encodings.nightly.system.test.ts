// The wire suite with the combinations of protocol, encoding and HTTP version that no other file has, and with the largest messages.

import { composedWireSuite } from './wire-composed.js';
import { grpcProtocol, jsonProtocol, otherProtocols } from './wire-protocols.js';

composedWireSuite(
  { fastPath: true, workers: 0 },
  { blobs: otherProtocols, limits: true, responseSizes: [grpcProtocol, jsonProtocol] },
);
