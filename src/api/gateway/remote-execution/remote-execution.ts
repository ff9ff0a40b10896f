// The `bazel` gateway: the cache services of the Remote Execution API, version 2.
// This file registers the general handlers. The most frequent calls normally run fast-path-methods.ts.

import { fromBinary } from '@bufbuild/protobuf';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { defaultInstanceName } from '../../../base/names/namespace.js';
import {
  ActionCache,
  ActionResultSchema,
  Capabilities,
  Compressor_Value,
  ContentAddressableStorage,
  DigestFunction_Value,
  SymlinkAbsolutePathStrategy_Value,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../../gen/google/bytestream/bytestream_pb.js';
import { allows } from '../../auth/grants.js';
import { lookupCallOf, principalOf } from '../../rpc/call/call-state.js';
import { rpcService } from '../../rpc/call/rpc-service.js';
import type { Gateway, GatewayDeps } from '../gateway-deps.js';
import { getActionResult, updateActionResult } from './action-cache.js';
import { blobStorageService } from './blob-storage.js';
import { byteStreamService } from './byte-stream.js';
import { remoteMethods } from './fast-path-methods.js';

const compressors = [Compressor_Value.ZSTD];

/** SHA-256 must come first: some clients reject the server otherwise. */
const capabilitiesOf = ({ chunks: { averageChunkBytes }, blobBytesMax }: GatewayDeps, mayWrite: boolean) => ({
  cacheCapabilities: {
    digestFunctions: [DigestFunction_Value.SHA256, DigestFunction_Value.BLAKE3],
    actionCacheUpdateCapabilities: { updateEnabled: mayWrite },
    maxCasBlobSizeBytes: BigInt(blobBytesMax),
    maxBatchTotalSizeBytes: BigInt(gatewayLimits.remoteBatchBytesMax),
    supportedCompressors: compressors,
    supportedBatchUpdateCompressors: compressors,
    symlinkAbsolutePathStrategy: SymlinkAbsolutePathStrategy_Value.ALLOWED,
    splitBlobSupport: true,
    spliceBlobSupport: true,
    fastCdc2020Params: { avgChunkSizeBytes: BigInt(averageChunkBytes), seed: 0 },
  },
  lowApiVersion: { major: 2 },
  highApiVersion: { major: 2, minor: 12 },
});

const decoded = (result: Uint8Array) => fromBinary(ActionResultSchema, result);

export const remoteExecution: Gateway = {
  services: (deps, rpc) => [
    rpcService(Capabilities, {
      getCapabilities: ({ instanceName }, context) =>
        capabilitiesOf(deps, allows(principalOf(context), 'cache', instanceName || defaultInstanceName)),
    }),
    rpcService(ActionCache, {
      getActionResult: async (request, context) => decoded(await getActionResult(deps, request, lookupCallOf(context))),
      updateActionResult: async (request, context) =>
        decoded(await updateActionResult(deps, request, principalOf(context))),
    }),
    rpcService(ContentAddressableStorage, blobStorageService(deps, rpc)),
    rpcService(ByteStream, byteStreamService(deps, rpc)),
  ],
  fastPathMethods: remoteMethods,
};
