// The most frequent Remote Execution calls on the RPC fast path. They share their logic with the general handler,
// except that ByteStream uses the fast path's own upload and download code.

import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import type { ConnectError } from '@connectrpc/connect';
import { envelopeOf } from '../../../base/network/envelope.js';
import {
  ActionCache,
  ContentAddressableStorage,
  FindMissingBlobsRequestSchema,
  FindMissingBlobsResponseSchema,
  GetActionResultRequestSchema,
  UpdateActionResultRequestSchema,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import {
  ByteStream,
  ReadRequestSchema,
  type WriteRequest,
  WriteRequestSchema,
  WriteResponseSchema,
} from '../../../gen/google/bytestream/bytestream_pb.js';
import { forCaller } from '../../auth/object-access.js';
import { asConnectError } from '../../common/error-map.js';
import { BatchBuffers } from '../../flow/batch-buffers.js';
import { missingIndexes } from '../../rpc/blobs/missing-digests.js';
import type { MessageCost } from '../../rpc/call/message-limits.js';
import { messagesOf, respondSynchronously, sendRange } from '../../rpc/fast-path/download.js';
import { lookupsPerStep } from '../../rpc/fast-path/field-list.js';
import type { FastPathMethod, Serve } from '../../rpc/fast-path/method.js';
import { fastPathMethod, unaryMethod } from '../../rpc/fast-path/method.js';
import { messageReader } from '../../rpc/fast-path/request-messages.js';
import { type ChunkMessageForm, UploadChunks } from '../../rpc/fast-path/upload.js';
import { rethrowDamageAsMiss } from '../damage-as-miss.js';
import type { GatewayReading } from '../gateway-deps.js';
import { findActionResult, noSuchResult, updateActionResult } from './action-cache.js';
import { anyCount, batchReadBlobs, batchUpdateBlobs, findMissingBlobs, type Lookups } from './blob-storage.js';
import { openResource, resourceBlocks } from './byte-stream.js';
import { recordRefusedOutput, requestMetadataHeader } from './refused-output.js';
import { storeFor } from './remote-digest.js';
import { RemoteDigestList } from './remote-digest-list.js';
import { type BlobResource, parseResourceName } from './resource-name.js';
import { WritePrefix } from './write-prefix.js';
import { writeResource, writeWhole } from './write-resource.js';
import { WriteSequence } from './write-sequence.js';

/** ReadResponse.data: field 10, length-delimited. */
const readDataTag = 0x52;

const readReadRequest = messageReader(ReadRequestSchema);
const readWriteRequest = messageReader(WriteRequestSchema);

const readPlainFindMissing = messageReader(FindMissingBlobsRequestSchema);
const readFindMissing = (message: Uint8Array, cost: MessageCost) =>
  RemoteDigestList.parse(message) ?? readPlainFindMissing(message, cost);
const readGetActionResult = messageReader(GetActionResultRequestSchema);
const readUpdateActionResult = messageReader(UpdateActionResultRequestSchema);
const nothing = new Uint8Array(0);

/** `first` is the data of the first message. */
const writeRequests = (sequence: WriteSequence, first: Uint8Array): ChunkMessageForm => ({
  newPrefix: () => new WritePrefix(sequence),
  readChunk: (message, cost) => sequence.dataOf(readWriteRequest(message, cost)),
  first,
});

/** Whether the first message contains the whole upload, as it does for small blobs. */
function isWhole({ writeOffset, finishWrite, data }: WriteRequest, { isCompressed, digest }: BlobResource): boolean {
  return finishWrite && writeOffset === 0n && !isCompressed && data.length === digest.size;
}

function encodeWriteResponse(response: MessageInitShape<typeof WriteResponseSchema>): Uint8Array[] {
  return [envelopeOf(toBinary(WriteResponseSchema, create(WriteResponseSchema, response)))];
}

export function remoteMethods(all: GatewayReading, lookups: Lookups): FastPathMethod[] {
  const read: Serve = async (call, messages) => {
    const deps = forCaller(all, call.principal);
    const request = await messages.only('server-streaming', readReadRequest);
    const resource = parseResourceName(request.resourceName, 'read');
    const isPlain = !resource.isCompressed && request.readOffset === 0n && request.readLimit === 0n;
    const store = storeFor(deps, resource.digestFunction);
    const whole = isPlain && respondSynchronously(store, call, resource.digest, readDataTag);
    if (whole) return whole;
    const opened = await openResource(deps, request, resource);
    if (!opened.isCompressed) return sendRange(call, opened, readDataTag).catch(rethrowDamageAsMiss);
    for await (const frames of resourceBlocks(opened, call.signal, call.memory)) {
      await call.send(messagesOf(frames, readDataTag));
    }
    call.throwIfAborted();
    return [];
  };
  const write: Serve = async (call, messages) => {
    const deps = forCaller(all, call.principal);
    const first = await messages.next(readWriteRequest);
    const sequence = new WriteSequence(first);
    const { resource, sent } = sequence;
    const { data } = first!;
    let chunks: UploadChunks | undefined;
    try {
      if (isWhole(first!, resource)) return encodeWriteResponse(await writeWhole(deps, resource, data));
      const batches = new BatchBuffers(sent.size, call.memory);
      chunks = new UploadChunks(messages, sent, batches, writeRequests(sequence, data));
      return encodeWriteResponse(await writeResource(deps, sequence, chunks.source, call, call.principal));
    } catch (error) {
      recordRefusedOutput(deps, call.principal, sequence.name, call.requestHeaders[requestMetadataHeader], error);
      throw error;
    } finally {
      chunks?.close();
    }
  };
  const findMissing: Serve = async (call, messages) => {
    const deps = forCaller(all, call.principal);
    const request = await messages.only('unary', readFindMissing);
    try {
      if (!(request instanceof RemoteDigestList)) {
        const response = await findMissingBlobs(deps, lookups, request, call.signal, call.protection);
        return [envelopeOf(toBinary(FindMissingBlobsResponseSchema, create(FindMissingBlobsResponseSchema, response)))];
      }
      const requested = { ...lookups, store: storeFor(deps, request.digestFunction) };
      const missing = await missingIndexes(requested, request, call.signal, {
        ...anyCount,
        protection: call.protection,
      });
      return [await request.encode(missing, nothing, () => lookups.lookups.take(lookupsPerStep))];
    } finally {
      messages.release();
    }
  };
  /** All misses share one error, and so its encoded trailers. New ones would cost more than the lookup. */
  let miss: ConnectError | undefined;
  const getResult: Serve = async (call, messages) => {
    const request = await messages.only('unary', readGetActionResult);
    const result = await findActionResult(all, request, call);
    if (result !== undefined) return [envelopeOf(result)];
    miss ??= asConnectError(noSuchResult());
    throw miss;
  };
  const updateResult: Serve = async (call, messages) => {
    // Copy the bytes, because inlined outputs are views of them.
    const request = await messages.only('unary', (bytes, cost) => readUpdateActionResult(new Uint8Array(bytes), cost));
    return [envelopeOf(await updateActionResult(all, request, call.principal))];
  };
  const storage = ContentAddressableStorage.method;
  return [
    fastPathMethod(ByteStream.method.read, read),
    fastPathMethod(ByteStream.method.write, write),
    fastPathMethod(ActionCache.method.getActionResult, getResult),
    fastPathMethod(ActionCache.method.updateActionResult, updateResult),
    fastPathMethod(storage.findMissingBlobs, findMissing),
    unaryMethod(storage.batchUpdateBlobs, (request, call, principal) =>
      batchUpdateBlobs(forCaller(all, principal), request, call),
    ),
    unaryMethod(storage.batchReadBlobs, (request, call, principal) =>
      batchReadBlobs(forCaller(all, principal), lookups, request, call),
    ),
  ];
}
