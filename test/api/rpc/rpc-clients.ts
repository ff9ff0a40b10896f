// A test server with a client for every service, both closed after each test.

import { createClient } from '@connectrpc/connect';
import { afterEach } from 'vitest';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { Health } from '../../../src/gen/grpc/health/v1/health_pb.js';
import { ContentAddressableStorage } from '../../../src/gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { allProtocols } from '../../conformance/wire-protocols.js';
import { type GivenDeps, startRpcServer } from './rpc-server.js';

/** Call once at the top of a test file. Returns the setup function for one test. */
export function useRpcServer(common: GivenDeps = {}) {
  const cleanUps: (() => void | Promise<void>)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
  });

  async function setUp(given: GivenDeps = {}, protocolName = 'gRPC, binary, HTTP/2') {
    const server = await startRpcServer({ ...common, ...given });
    cleanUps.push(() => server.stop());
    const connection = allProtocols.find(({ name }) => name === protocolName)!.connect(server.baseUrl);
    cleanUps.push(() => connection.close());
    const of = connection.transport;
    return {
      server,
      /** Also runs after the test, before the server stops. */
      cleanUp: (step: () => void) => void cleanUps.push(step),
      transport: createClient(Transport, of),
      blobs: createClient(BlobService, of),
      trees: createClient(TreeService, of),
      cas: createClient(ContentAddressableStorage, of),
      health: createClient(Health, of),
    };
  }

  return setUp;
}
