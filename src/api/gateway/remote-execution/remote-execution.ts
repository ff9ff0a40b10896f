// The services of the gateway `bazel`: the cache of the Remote Execution API, version 2, over gRPC.

import type { ConnectRouter } from '@connectrpc/connect';
import { limits } from '../../../base/limits.js';
import {
  ActionCache,
  Capabilities,
  Compressor_Value,
  ContentAddressableStorage,
  DigestFunction_Value,
  SymlinkAbsolutePathStrategy_Value,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../../gen/google/bytestream/bytestream_pb.js';
import type { RpcDeps } from '../../rpc/call/rpc-deps.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { getActionResult, updateActionResult } from './action-cache.js';
import { blobStorageService } from './blob-storage.js';
import { byteStreamService } from './byte-stream.js';
import { hasZstd } from './zstd.js';

export const remoteExecutionServices = [Capabilities, ActionCache, ContentAddressableStorage, ByteStream];

const compressors = hasZstd ? [Compressor_Value.ZSTD] : [];

/** Some clients take a server without SHA-256, or one that names another function first, for none. */
const capabilities = {
  cacheCapabilities: {
    digestFunctions: [DigestFunction_Value.SHA256, DigestFunction_Value.BLAKE3],
    actionCacheUpdateCapabilities: { updateEnabled: true },
    maxBatchTotalSizeBytes: BigInt(limits.remoteBatchBytesMax),
    supportedCompressors: compressors,
    supportedBatchUpdateCompressors: compressors,
    symlinkAbsolutePathStrategy: SymlinkAbsolutePathStrategy_Value.ALLOWED,
    splitBlobSupport: true,
    spliceBlobSupport: true,
  },
  lowApiVersion: { major: 2 },
  highApiVersion: { major: 2, minor: 12 },
};

export function addRemoteExecution(router: ConnectRouter, deps: GatewayDeps, rpc: RpcDeps): void {
  router
    .service(Capabilities, { getCapabilities: () => capabilities })
    .service(ActionCache, {
      getActionResult: async (request, context) => (await getActionResult(deps, request, context)).message,
      updateActionResult: (request) => updateActionResult(deps, request),
    })
    .service(ContentAddressableStorage, blobStorageService(deps, rpc))
    .service(ByteStream, byteStreamService(deps, rpc));
}
