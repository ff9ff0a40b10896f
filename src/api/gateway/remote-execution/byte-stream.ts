// google.bytestream.ByteStream: transfers single blobs. Interrupted uploads restart from the beginning. An upload of an
// existing blob is acknowledged before its bytes arrive.

import type { ServiceImpl } from '@connectrpc/connect';
import type { BlobHandle, BlobSource } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ByteRange } from '../../../base/range.js';
import { DigestFunction_Value } from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { ByteStream, ReadRequest, WriteRequest } from '../../../gen/google/bytestream/bytestream_pb.js';
import { rawFrame } from '../../../lib/zstd/zstd.js';
import { compressedPieces } from '../../flow/compressed-pieces.js';
import type { BatchCall } from '../../rpc/blobs/batch-call.js';
import { blobBlocks } from '../../rpc/blobs/blob-blocks.js';
import type { BlobDeps } from '../../rpc/blobs/blob-deps.js';
import { openRange } from '../../rpc/blobs/download.js';
import { type ChunkSource, refuseExcess } from '../../rpc/blobs/upload.js';
import { callStateKey } from '../../rpc/call/call-state.js';
import { untilAborted } from '../../rpc/call/until-aborted.js';
import type { GatewayReading } from '../gateway-deps.js';
import { compressedBound, decompressed } from './compressed-blobs.js';
import { orFinalRefusal } from './final-refusal.js';
import { storeFor } from './remote-digest.js';

export function byteStreamService(
  deps: GatewayReading,
  flow: Pick<BlobDeps, 'budget' | 'clock'>,
): ServiceImpl<typeof ByteStream> {
  return {
    async *read(request, { signal }) {
      for await (const block of resourceBlocks(await openResource(deps, request), signal, flow)) {
        for (let start = 0; start < block.length; start += limits.downloadMessageBytesMax) {
          yield { data: block.subarray(start, start + limits.downloadMessageBytesMax) };
        }
      }
    },

    async write(requests, { signal, values }) {
      const messages = untilAborted(requests, signal);
      const { value: first } = await messages.next();
      const resource = uploadedResource(first);
      const call = { signal, held: values.get(callStateKey)?.held };
      return writeResource(deps, resource, new WrittenData(first!, messages, resource), call);
    },

    /** Always reports no progress. Partial progress would oblige the client to resume, which some clients get wrong. */
    queryWriteStatus({ resourceName }) {
      parseResourceName(resourceName, 'write');
      return { committedSize: 0n, complete: false };
    },
  };
}

export interface BlobResource {
  readonly digestFunction: DigestFunction_Value;
  /** The digest of the uncompressed blob. */
  readonly digest: Digest;
  /** Whether the transfer uses Zstandard. */
  readonly isCompressed: boolean;
}

const blob = String.raw`(?<form>blobs|compressed-blobs/zstd)/(?<blake3>blake3/)?(?<hash>[0-9a-f]{64})/(?<size>\d{1,15})`;
const patterns = {
  read: new RegExp(`^(?:.*/)?${blob}$`),
  write: new RegExp(`^(?:.*/)?uploads/[^/]+/${blob}(?:/.*)?$`),
};

/** The instance name at the start may contain slashes. Throws `invalid_argument` for a malformed name. */
function parseResourceName(name: string, use: keyof typeof patterns): BlobResource {
  const found = name.length <= limits.resourceNameCharactersMax ? patterns[use].exec(name)?.groups : undefined;
  if (found === undefined) {
    throw new CairnError(
      'invalid_argument',
      `${JSON.stringify(name.slice(0, 200))} is not a valid resource name to ${use}`,
    );
  }
  const size = Number(found.size);
  if (size > limits.blobBytesMax) {
    throw new CairnError('too_large', `a blob must not exceed ${limits.blobBytesMax} bytes`);
  }
  return {
    digestFunction: found.blake3 === undefined ? DigestFunction_Value.SHA256 : DigestFunction_Value.BLAKE3,
    digest: toDigest(parseHash(found.hash!), size),
    isCompressed: found.form !== 'blobs',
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
  { resourceName, readOffset, readLimit }: ReadRequest,
): Promise<OpenedResource> {
  const { digestFunction, digest, isCompressed } = parseResourceName(resourceName, 'read');
  if (isCompressed && readLimit !== 0n)
    throw new CairnError('invalid_argument', 'read_limit must be 0 for a compressed blob');
  if (readOffset < 0n || readLimit < 0n)
    throw new CairnError('out_of_range', 'read_offset and read_limit must not be negative');
  const rest = BigInt(digest.size) - readOffset;
  const length = readLimit === 0n || readLimit > rest ? undefined : readLimit;
  const opened = await openRange(storeFor(deps, digestFunction), { digest, range: { start: readOffset, length } });
  return { isCompressed, ...opened };
}

/** Yields the data of a read, as zstd frames if it is compressed. Takes ownership of the handle. */
export async function* resourceBlocks(
  { handle, range, isCompressed }: OpenedResource,
  signal: AbortSignal,
  flow: Pick<BlobDeps, 'budget' | 'clock'>,
): AsyncGenerator<Uint8Array> {
  yield* blobBlocks(isCompressed ? compressedPieces(handle) : handle, range, signal, flow);
  // Some decoders reject a stream without a frame.
  if (isCompressed && range.start === range.end) yield rawFrame(new Uint8Array(0));
}

/** Parses the first message of an upload. `first` is undefined if the stream was empty. */
export function uploadedResource(first: WriteRequest | undefined): BlobResource {
  if (first === undefined) throw new CairnError('invalid_argument', 'an upload must begin with a resource name');
  if (first.writeOffset !== 0n)
    throw new CairnError('out_of_range', 'write_offset must be 0: uploads cannot be resumed');
  return parseResourceName(first.resourceName, 'write');
}

/** The digest, with its size replaced by the most bytes that the client may send. */
export function sentDigest({ digest, isCompressed }: BlobResource): Digest {
  return isCompressed ? compressedBound(digest) : digest;
}

interface WriteOutcome {
  readonly committedSize: bigint;
}

export async function writeResource(
  deps: GatewayReading,
  resource: BlobResource,
  data: ChunkSource,
  { signal, held }: Pick<BatchCall, 'signal' | 'held'>,
): Promise<WriteOutcome> {
  const { digest, isCompressed } = resource;
  const blob = isCompressed ? decompressed(data, digest, held) : data;
  try {
    return await storeUnlessPresent(deps, resource, blob, signal);
  } catch (error) {
    // The error in the client's messages is more specific than the store's resulting error.
    throw data.failure ?? error;
  }
}

/** `bytes` must not change afterwards. */
export async function storeUnlessPresent(
  deps: GatewayReading,
  { digestFunction, digest, isCompressed }: BlobResource,
  bytes: BlobSource,
  signal: AbortSignal,
): Promise<WriteOutcome> {
  const store = storeFor(deps, digestFunction);
  const [present] = await store.stat([digest.hash], { intent: 'keep' });
  if (present?.size !== digest.size) await orFinalRefusal(store.write(bytes, { expect: digest, signal }));
  // Clients expect different sizes for compressed uploads, but all accept -1, which means that the blob exists.
  return { committedSize: isCompressed ? -1n : BigInt(digest.size) };
}

/** The data of all messages, including the first. */
class WrittenData implements ChunkSource {
  failure: unknown;

  constructor(
    private readonly first: WriteRequest,
    private readonly messages: AsyncIterable<WriteRequest>,
    private readonly resource: BlobResource,
  ) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    const digest = sentDigest(this.resource);
    let receivedBytes = this.first.data.length;
    try {
      refuseExcess(digest, receivedBytes);
      yield this.first.data;
      for await (const { data } of this.messages) {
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
