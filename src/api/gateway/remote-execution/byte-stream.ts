// google.bytestream.ByteStream: transfers single blobs. `write-resource.ts` has the uploads.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import type { ByteStream, ReadRequest, WriteRequest } from '../../../gen/google/bytestream/bytestream_pb.js';
import { rawFrame } from '../../../lib/zstd/zstd.js';
import { forCaller } from '../../auth/object-access.js';
import { compressedPieces } from '../../flow/compressed-pieces.js';
import { blobBlocks } from '../../rpc/blobs/blob-blocks.js';
import type { BlobDeps } from '../../rpc/blobs/blob-deps.js';
import { openRange } from '../../rpc/blobs/download.js';
import { type ChunkSource, refuseExcess } from '../../rpc/blobs/upload.js';
import { callStateKey, principalKey } from '../../rpc/call/call-state.js';
import { untilAborted } from '../../rpc/call/until-aborted.js';
import { rethrowDamageAsMiss } from '../damage-as-miss.js';
import type { GatewayReading } from '../gateway-deps.js';
import { recordRefusedOutput, requestMetadataHeader } from './refused-output.js';
import { storeFor } from './remote-digest.js';
import { type BlobResource, parseResourceName } from './resource-name.js';
import { queryWriteStatus, writeResource } from './write-resource.js';
import { WriteSequence } from './write-sequence.js';

export function byteStreamService(
  deps: GatewayReading,
  flow: Pick<BlobDeps, 'budget' | 'clock'>,
): ServiceImpl<typeof ByteStream> {
  const visible = (values: HandlerContext['values']) => forCaller(deps, values.get(principalKey));
  return {
    async *read(request, { signal, values }) {
      const opened = await openResource(visible(values), request, parseResourceName(request.resourceName, 'read'));
      for await (const block of resourceBlocks(opened, signal, flow)) {
        for (let start = 0; start < block.length; start += callLimits.downloadMessageBytesMax) {
          yield { data: block.subarray(start, start + callLimits.downloadMessageBytesMax) };
        }
      }
    },

    async write(requests, { signal, values, requestHeader }) {
      const messages = untilAborted(requests, signal);
      const { value: first } = await messages.next();
      const sequence = new WriteSequence(first);
      const call = { signal, held: values.get(callStateKey)?.held };
      const principal = values.get(principalKey);
      try {
        return await writeResource(
          visible(values),
          sequence,
          new WrittenData(first!, messages, sequence),
          call,
          principal,
        );
      } catch (error) {
        recordRefusedOutput(deps, principal, sequence.name, requestHeader.get(requestMetadataHeader), error);
        throw error;
      }
    },

    queryWriteStatus: ({ resourceName }, { values }) => queryWriteStatus(visible(values), resourceName),
  };
}

interface OpenedResource {
  readonly handle: BlobHandle;
  /** In uncompressed bytes. */
  readonly range: ByteRange;
  readonly isCompressed: boolean;
}

/** The caller must close the handle. Throws `not_found` or `out_of_range`. */
export async function openResource(
  deps: GatewayReading,
  { readOffset, readLimit }: ReadRequest,
  { digestFunction, digest, isCompressed }: BlobResource,
): Promise<OpenedResource> {
  if (isCompressed && readLimit !== 0n)
    throw new CairnError('invalid_argument', 'read_limit must be 0 for a compressed blob');
  if (readOffset < 0n || readLimit < 0n)
    throw new CairnError('out_of_range', 'read_offset and read_limit must not be negative');
  const rest = BigInt(digest.size) - readOffset;
  const length = readLimit === 0n || readLimit > rest ? undefined : readLimit;
  try {
    const opened = await openRange(storeFor(deps, digestFunction), { digest, range: { start: readOffset, length } });
    return { isCompressed, ...opened };
  } catch (error) {
    return rethrowDamageAsMiss(error);
  }
}

/** Yields the data of a read, as zstd frames if it is compressed. Takes ownership of the handle. */
export async function* resourceBlocks(
  { handle, range, isCompressed }: OpenedResource,
  signal: AbortSignal,
  flow: Pick<BlobDeps, 'budget' | 'clock'>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* blobBlocks(isCompressed ? compressedPieces(handle) : handle, range, signal, flow);
  } catch (error) {
    rethrowDamageAsMiss(error);
  }
  // Some decoders reject a stream without a frame.
  if (isCompressed && range.start === range.end) yield rawFrame(new Uint8Array(0));
}

/** The data of all messages, including the first. */
class WrittenData implements ChunkSource {
  failure: unknown;

  constructor(
    private readonly first: WriteRequest,
    private readonly messages: AsyncIterable<WriteRequest>,
    private readonly sequence: WriteSequence,
  ) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    const digest = this.sequence.sent;
    let receivedBytes = this.first.data.length;
    try {
      refuseExcess(digest, receivedBytes);
      yield this.first.data;
      for await (const message of this.messages) {
        const data = this.sequence.dataOf(message);
        receivedBytes += data.length;
        refuseExcess(digest, receivedBytes);
        yield data;
      }
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }
}
