// The wire suite with the two clients that differ most. The system tests beside this file have the other clients and servers.

import { composedWireSuite } from './wire-composed.js';
import { grpcProtocol, jsonProtocol } from './wire-protocols.js';

const protocols = [grpcProtocol, jsonProtocol];

composedWireSuite({ fastPath: true, workers: 0 }, { blobs: protocols, services: protocols, grpc: true });
