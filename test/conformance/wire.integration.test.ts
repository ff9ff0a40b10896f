// The wire suite with the two clients that differ most. The system tests beside this file have the other clients and servers.

import { composedWireSuite } from './wire-composed.js';
import { grpcFace, jsonFace } from './wire-faces.js';

const faces = [grpcFace, jsonFace];

composedWireSuite({ lane: true, workers: 0 }, { blobs: faces, services: faces, grpc: true });
