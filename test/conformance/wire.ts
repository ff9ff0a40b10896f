// What every server must answer, whichever way it is spoken to: each RPC over each protocol, encoding and HTTP version
// that can carry it. A suite gets a server with an empty store and no required tokens.

import { afterAll, beforeAll, describe } from 'vitest';
import { answerSizesSuite } from './wire-answer-sizes.js';
import { blobServiceSuite } from './wire-blob-service.js';
import { useCaller } from './wire-caller.js';
import { casSuite } from './wire-cas.js';
import { endedCallsSuite } from './wire-ended-calls.js';
import { type Face, grpcFace } from './wire-faces.js';
import { grpcJsSuite } from './wire-grpc-js.js';
import { introspectionSuite } from './wire-introspection.js';
import { limitsSuite } from './wire-limits.js';
import { transportSuite } from './wire-transport.js';
import { treeServiceSuite } from './wire-tree-service.js';

export interface WireServer {
  readonly baseUrl: string;
  stop(): Promise<void>;
}

/** Which parts of the suite run, and with which clients. */
export interface WireScope {
  /** The services for blobs. */
  readonly blobs: readonly Face[];
  /** Trees, health and reflection. */
  readonly services?: readonly Face[];
  readonly responseSizes?: readonly Face[];
  /** Calls that end early, and the client of grpc-js. */
  readonly grpc?: boolean;
  /** The largest requests. */
  readonly limits?: boolean;
}

export function wireSuite(name: string, start: () => Promise<WireServer>, scope: WireScope): void {
  describe(`wire: ${name}`, () => {
    let server: WireServer;
    beforeAll(async () => {
      server = await start();
    });
    afterAll(() => server.stop());
    const baseUrl = () => server.baseUrl;

    describe.each(scope.blobs)('$name', (face) => {
      const caller = useCaller(face, baseUrl);
      casSuite(face, caller);
      transportSuite(caller);
      blobServiceSuite(caller);
    });
    if (scope.grpc) describe('ended calls', () => endedCallsSuite(useCaller(grpcFace, baseUrl)));
    if (scope.limits) describe('limits', () => limitsSuite(useCaller(grpcFace, baseUrl)));
    if (scope.grpc) describe('grpc-js', () => grpcJsSuite(baseUrl));
    describe.each(scope.services ?? [])('$name', (face) => {
      const caller = useCaller(face, baseUrl);
      treeServiceSuite(face, caller);
      introspectionSuite(face, caller);
    });
    describe.each(scope.responseSizes ?? [])('$name', (face) => answerSizesSuite(face, useCaller(face, baseUrl)));
  });
}
