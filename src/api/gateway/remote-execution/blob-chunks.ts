// SplitBlob and SpliceBlob: content-defined chunking, so that a client transfers only the chunks it lacks. Chunks are
// ordinary blobs.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { type Digest, hashHex } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { createCutter, defaultChunking } from '../../../format/chunk/chunking.js';
import { StreamCutter } from '../../../format/chunk/cutter.js';
import {
  ChunkingFunction_Value,
  DigestFunction_Value,
  type Digest as DigestMessage,
  type SpliceBlobRequest,
  type SplitBlobRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { digestBlob } from '../../../lib/blake3/hasher.js';
import { sha256Digest } from '../../../names/cache-key/sha256-store.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import type { GatewayReading } from '../gateway-deps.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';

/** Stores the chunks of a blob, and returns their digests. */
export async function splitBlob(
  deps: GatewayReading,
  { blobDigest, digestFunction }: SplitBlobRequest,
  signal: AbortSignal,
) {
  const store = storeFor(deps, digestFunction);
  const digestOf = digestFunction === DigestFunction_Value.BLAKE3 ? digestBlob : sha256Digest;
  const cutter = new StreamCutter(createCutter(defaultChunking));
  const chunkDigests: { hash: string; sizeBytes: bigint }[] = [];
  let pieces: Uint8Array[] = [];
  const endChunk = async () => {
    const bytes = concatBytes(pieces);
    pieces = [];
    const digest = digestOf(bytes);
    await store.write(bytes, { expect: digest, signal });
    chunkDigests.push({ hash: hashHex(digest.hash), sizeBytes: BigInt(digest.size) });
    refuseTooMany(chunkDigests.length, limits.remoteChunksCountMax, 'chunks');
  };
  for await (const block of blocksOf(deps, blobDigest, digestFunction, signal)) {
    for (const { bytes, ends } of cutter.push(block)) {
      pieces.push(bytes);
      if (ends) await endChunk();
    }
  }
  pieces.push(cutter.rest());
  if (pieces.some(({ length }) => length > 0)) await endChunk();
  return { chunkDigests, chunkingFunction: ChunkingFunction_Value.FAST_CDC_2020 };
}

/** Stores the concatenation of existing chunks as a blob. */
export async function spliceBlob(
  deps: GatewayReading,
  { blobDigest, chunkDigests, digestFunction }: SpliceBlobRequest,
  signal: AbortSignal,
) {
  refuseTooMany(chunkDigests.length, limits.remoteChunksCountMax, 'chunks');
  const digest = fromRemoteDigest(blobDigest);
  const store = storeFor(deps, digestFunction);
  const [present] = await store.stat([digest.hash], { intent: 'keep' });
  if (present?.size !== digest.size) {
    // A chunk may be repeated, so a small request can describe a blob of any size.
    if (digest.size > limits.remoteSplicedBytesMax) {
      throw new CairnError('invalid_argument', `a spliced blob must not exceed ${limits.remoteSplicedBytesMax} bytes`);
    }
    const chunks = async function* () {
      for (const chunk of chunkDigests) yield* blocksOf(deps, chunk, digestFunction, signal);
    };
    await store.write(chunks(), { expect: digest, signal });
  }
  return { blobDigest: blobDigest! };
}

/** Yields the bytes of a blob. Throws `not_found` if it is missing. */
async function* blocksOf(
  deps: GatewayReading,
  message: DigestMessage | undefined,
  digestFunction: DigestFunction_Value,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { hash, size }: Digest = fromRemoteDigest(message);
  const handle = await storeFor(deps, digestFunction).open(hash);
  if (handle === undefined) throw new CairnError('not_found', `there is no blob ${hashHex(hash)}`);
  try {
    if (handle.digest.size !== size)
      throw new CairnError('not_found', `${hashHex(hash)} has ${handle.digest.size} bytes`);
    for (let start = 0; start < size; start += limits.readBytesMax) {
      await yieldTurn(signal);
      yield await handle.read({ start, end: Math.min(start + limits.readBytesMax, size) });
    }
  } finally {
    await handle.close();
  }
}
