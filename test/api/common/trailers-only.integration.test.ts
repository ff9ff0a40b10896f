// gRPC errors before the first message, as a client with a retry policy sees them.

import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { startRpcServer } from '../rpc/rpc-server.js';

const path = '/cairn.v1.BlobService/FindMissing';
const retryPolicy = {
  maxAttempts: 3,
  initialBackoff: '0.001s',
  maxBackoff: '0.001s',
  backoffMultiplier: 1,
  retryableStatusCodes: ['UNAVAILABLE'],
};

describe.each([{ withFastPath: true }, { withFastPath: false }, { withFastPath: true, http2: 'node' as const }])(
  'an error before the first message (%o)',
  (given) => {
    /** The first call fails with `unavailable`, and all later ones with `no_space`. */
    async function failingServer() {
      let count = 0;
      const admit = () => Promise.reject(new CairnError(count++ === 0 ? 'unavailable' : 'no_space', 'not now'));
      const server = await startRpcServer({ ...given, admit });
      onTestFinished(() => server.stop());
      return server;
    }

    it('is retried by a retry policy, and keeps its details', async () => {
      const { port } = await failingServer();
      const methodConfig = [{ name: [{ service: 'cairn.v1.BlobService' }], retryPolicy }];
      const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
        'grpc.service_config': JSON.stringify({ methodConfig }),
      });
      onTestFinished(() => client.close());
      const asBytes = (bytes: Buffer) => bytes;
      const error = await new Promise<ServiceError | null>((resolve) => {
        client.makeUnaryRequest(path, asBytes, asBytes, Buffer.alloc(0), resolve);
      });
      expect(error?.code).toBe(status.RESOURCE_EXHAUSTED);
      expect(error?.metadata.get('cairn-error')).toEqual(['no_space']);
    });
  },
);
