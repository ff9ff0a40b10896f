// The ContentAddressableStorage service of the Remote Execution API.

import { Code, type HandlerContext, type ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { NamedBlob, Protection } from '../../../base/store/blob-store.js';
import {
  type BatchReadBlobsRequest,
  type BatchUpdateBlobsRequest,
  type BatchUpdateBlobsRequest_Request,
  Compressor_Value,
  type ContentAddressableStorage,
  type Digest as DigestMessage,
  type FindMissingBlobsRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { ItemStatus } from '../../../gen/cairn/v1/blob_service_pb.js';
import { compressIfSmaller } from '../../../lib/zstd/compress-in-steps.js';
import { forCaller } from '../../auth/object-access.js';
import { type BatchCall, batchCall } from '../../rpc/blobs/batch-call.js';
import { type BatchReadDeps, findBlobs, type Planned, readPlanned } from '../../rpc/blobs/batch-read.js';
import { checkedBlob, writeBatch } from '../../rpc/blobs/batch-write.js';
import type { BlobDeps } from '../../rpc/blobs/blob-deps.js';
import { itemFailure, itemSuccess } from '../../rpc/blobs/item-status.js';
import { type MissingDigestsDeps, missingIndexes } from '../../rpc/blobs/missing-digests.js';
import { principalOf, protectionOf } from '../../rpc/call/call-state.js';
import type { GatewayReading } from '../gateway-deps.js';
import { type BlobChunksDeps, spliceBlob, splitBlob } from './blob-chunks.js';
import { decompressedWhole } from './compressed-blobs.js';
import { walkTree } from './directory-tree.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';

export type Lookups = Pick<MissingDigestsDeps & BatchReadDeps, 'lookups' | 'negotiateConcurrency' | 'isTier'>;

export function blobStorageService(
  deps: GatewayReading & BlobChunksDeps,
  rpc: Pick<BlobDeps, 'lookups' | 'negotiateConcurrency' | 'isTier' | 'logger'>,
): ServiceImpl<typeof ContentAddressableStorage> {
  const visible = (context: HandlerContext) => forCaller(deps, principalOf(context));
  return {
    findMissingBlobs: (request, context) =>
      findMissingBlobs(visible(context), rpc, request, context.signal, protectionOf(context)),
    batchUpdateBlobs: (request, context) => batchUpdateBlobs(visible(context), request, batchCall(rpc, context)),
    batchReadBlobs: (request, context) => batchReadBlobs(visible(context), rpc, request, batchCall(rpc, context)),
    getTree: (request, context) =>
      walkTree(storeFor(visible(context), request.digestFunction), request, context.signal),
    splitBlob: (request, context) => splitBlob(visible(context), request, protectionOf(context)),
    spliceBlob: (request, context) => spliceBlob(visible(context), request, principalOf(context), context.signal),
  };
}

/** The API cannot advertise a count, so only the size of its message limits a `FindMissingBlobs`. */
export const anyCount = { countMax: Number.POSITIVE_INFINITY };

export async function findMissingBlobs(
  deps: GatewayReading,
  lookups: Lookups,
  { blobDigests, digestFunction }: FindMissingBlobsRequest,
  signal: AbortSignal,
  protection?: Protection,
): Promise<{ missingBlobDigests: DigestMessage[] }> {
  const store = storeFor(deps, digestFunction);
  const requested = { count: blobDigests.length, at: (index: number) => fromRemoteDigest(blobDigests[index]) };
  const missing = await missingIndexes({ ...lookups, store }, requested, signal, { ...anyCount, protection });
  return { missingBlobDigests: missing.map((index) => blobDigests[index]!) };
}

/** Each blob has its own status. */
export async function batchUpdateBlobs(
  deps: GatewayReading,
  { requests, digestFunction }: BatchUpdateBlobsRequest,
  { signal, errors, held }: BatchCall,
) {
  const store = storeFor(deps, digestFunction);
  const sizes = requests.map(({ digest, data, compressor }) =>
    compressor === Compressor_Value.IDENTITY ? data.length : Math.max(data.length, Number(digest?.sizeBytes ?? 0)),
  );
  refuseLargeBatch(sizes, callLimits.batchWriteAcceptedBytesMax);
  await held?.reserve(
    'processing',
    sizes.reduce((sum, size, index) => sum + size - requests[index]!.data.length, 0),
  );
  const outcomes: (boolean | CairnError)[] = [];
  for (let start = 0; start < requests.length; start += protocolLimits.batchItemsCountMax) {
    const batch = requests.slice(start, start + protocolLimits.batchItemsCountMax);
    const blobs = await concurrently(batch, callLimits.batchConcurrencyMax, signal, (sent) =>
      sentBlob(sent, held).catch(refusal),
    );
    outcomes.push(...(await writeBatch(store, blobs, { signal })).outcomes);
  }
  return {
    responses: requests.map(({ digest }, index) => ({
      ...(digest && { digest }),
      status: statusOf(outcomes[index]!, errors),
    })),
  };
}

/**
 * Throws `invalid_argument`, as the API specifies. Clients know the advertised batch size but no count limit, so the
 * count limit is higher than a batch of that size can reach.
 */
function refuseLargeBatch(sizes: readonly number[], bytesMax: number): void {
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  if (bytes <= bytesMax && sizes.length <= callLimits.digestsPerRequestCountMax) return;
  throw new CairnError(
    'invalid_argument',
    `this batch has ${sizes.length} blobs and ${bytes} bytes; send at most ${callLimits.digestsPerRequestCountMax} blobs and ` +
      `${gatewayLimits.remoteBatchBytesMax} bytes in one batch, and larger blobs by ByteStream`,
  );
}

async function sentBlob(
  { digest, data, compressor }: BatchUpdateBlobsRequest_Request,
  held: BatchCall['held'],
): Promise<NamedBlob | CairnError> {
  const named = fromRemoteDigest(digest);
  if (compressor === Compressor_Value.IDENTITY) return checkedBlob({ digest: named, bytes: data });
  if (compressor !== Compressor_Value.ZSTD)
    throw new CairnError('invalid_argument', 'unsupported compressor; use ZSTD or IDENTITY');
  return checkedBlob(await decompressedWhole([data], named, held));
}

/** Returns an operating error, and rethrows a programming error. */
function refusal(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}

export async function batchReadBlobs(
  deps: GatewayReading,
  { lookups, isTier = false }: Pick<Lookups, 'lookups' | 'isTier'>,
  { digests, digestFunction, acceptableCompressors }: BatchReadBlobsRequest,
  call: BatchCall,
) {
  const reading = { store: storeFor(deps, digestFunction), lookups, isTier };
  const requested = digests.map((digest): Planned => {
    try {
      return fromRemoteDigest(digest);
    } catch (error) {
      return refusal(error);
    }
  });
  const sizes = requested.map((item) => (item instanceof CairnError ? 0 : item.size));
  refuseLargeBatch(sizes, callLimits.responseBytesMax);
  await call.held?.reserve(
    'processing',
    sizes.reduce((sum, size) => sum + size, 0),
  );
  const outcomes: (Uint8Array | ItemStatus)[] = [];
  for (let start = 0; start < requested.length; start += protocolLimits.batchItemsCountMax) {
    const plan = await findBlobs(reading, requested.slice(start, start + protocolLimits.batchItemsCountMax));
    outcomes.push(...(await readPlanned(reading, plan, call)));
  }
  const takesZstd = acceptableCompressors.includes(Compressor_Value.ZSTD);
  const responses = [];
  for (const [index, outcome] of outcomes.entries()) {
    const digest = digests[index]!;
    if (outcome instanceof Uint8Array) {
      const frames = takesZstd ? await compressIfSmaller(outcome) : undefined;
      const compressor = frames === undefined ? Compressor_Value.IDENTITY : Compressor_Value.ZSTD;
      responses.push({ digest, data: frames ?? outcome, compressor, status: plainStatus(itemSuccess) });
    } else {
      // A damaged blob is a miss: see `damage-as-miss.ts`.
      const code = outcome.code === Code.DataLoss ? Code.NotFound : outcome.code;
      responses.push({ digest, status: { code, message: outcome.message } });
    }
  }
  return { responses };
}

function statusOf(outcome: boolean | CairnError, errors: BatchCall['errors']) {
  return plainStatus(outcome instanceof CairnError ? itemFailure(outcome, errors) : itemSuccess);
}

/** Both APIs use gRPC's status codes. */
function plainStatus({ code, message }: { readonly code: number; readonly message: string }) {
  return { code, message };
}
