// The wire suite against servers in which other code handles a request. Each gets only the requests that reach that code.

import { composedWireSuite } from './wire-composed.js';
import { grpcProtocol, jsonProtocol, mainProtocols } from './wire-protocols.js';

const encodings = [grpcProtocol, jsonProtocol];

composedWireSuite(
  { fastPath: true, workers: 2 },
  { blobs: mainProtocols, services: encodings, responseSizes: encodings, grpc: true, limits: true },
);

// The fast path handles only binary messages of the blob services.
composedWireSuite(
  { fastPath: false, workers: 0 },
  { blobs: mainProtocols.filter(({ isJson }) => !isJson), grpc: true, limits: true },
);

composedWireSuite(
  { fastPath: true, workers: 0, http2: 'node' },
  { blobs: [grpcProtocol], services: [grpcProtocol], grpc: true },
);
