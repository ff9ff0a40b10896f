// SplitBlob and SpliceBlob: content-defined chunking, so that a client transfers only the chunks it lacks. Chunks are
// ordinary blobs. A spliced blob is stored as a reference to its chunks, and splitting such a blob is a lookup.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { type Digest, hashHex, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobHandle, NamedBlobs, Protection } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import { fastCdcSizes } from '../../../format/chunk/fastcdc.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import {
  ChunkingFunction_Value,
  DigestFunction_Value,
  type SpliceBlobRequest,
  type SplitBlobRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { findAliased } from '../../../names/cache-key/sha256-store.js';
import { encodeAlias } from '../../../names/cache-key/target.js';
import { sizeRefusal } from '../../../store/cas/admitting-store.js';
import { forCaller, mayReadObject } from '../../auth/object-access.js';
import { needsName, type Principal } from '../../auth/principal.js';
import { quotaOfCaller } from '../../auth/write-quota.js';
import { expandsTooMuch } from '../../flow/expansion.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import { rethrowDamageAsMiss } from '../damage-as-miss.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { orFinalRefusal } from './final-refusal.js';
import { fromRemoteDigest, storeFor } from './remote-digest.js';

/** Largest spliced blob: `remoteChunksCountMax` chunks of the largest size that SplitBlob produces. */
const remoteSplicedBytesMax = 32_768 * 2 * mib;

export type BlobChunksDeps = Pick<
  GatewayDeps,
  'blobs' | 'sha256' | 'keyRecords' | 'chunks' | 'blobBytesMax' | 'forwarded' | 'lfsAccess'
>;

/**
 * Returns the digests of a blob's chunks, which the client can then read. Every obstacle is `not_found`, because Bazel
 * then reads the whole blob, but takes any other error for a failed download.
 */
export async function splitBlob(
  deps: BlobChunksDeps,
  { blobDigest, digestFunction }: SplitBlobRequest,
  protection: Protection | undefined,
) {
  const digest = fromRemoteDigest(blobDigest);
  const store = storeFor(deps, digestFunction);
  const isBlake3 = digestFunction === DigestFunction_Value.BLAKE3;
  const isSmall = digest.size <= fastCdcSizes(deps.chunks.averageChunkBytes).min;
  const find = async () => {
    const [[found], forwarded] = await Promise.all([
      // The blob's lease also keeps its chunks in a cache.
      store.stat([digest.hash], { intent: 'hold', protection }),
      isSmall ? undefined : deps.forwarded?.split(digest, isBlake3),
    ]);
    if (found?.size !== digest.size) return undefined;
    if (isSmall) return digest.size === 0 ? [] : [digest];
    return deps.forwarded ? forwarded : sharedChunks(deps, digest, isBlake3);
  };
  const unsplit = (cause?: unknown): never => {
    throw new CairnError('not_found', `${hashHex(digest.hash)} is not stored as chunks`, { cause });
  };
  const chunks = (await find().catch(unsplit)) ?? unsplit();
  const chunkDigests = chunks.map(({ hash, size }) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) }));
  return { chunkDigests, chunkingFunction: ChunkingFunction_Value.FAST_CDC_2020 };
}

/** The chunks that the blob is stored as. Undefined if it cannot be stored so. */
async function sharedChunks(
  { blobs, keyRecords, chunks: sharing }: BlobChunksDeps,
  digest: Digest,
  isBlake3: boolean,
): Promise<Digest[] | undefined> {
  const [blob] = isBlake3 ? [digest] : await findAliased(keyRecords, [digest.hash]);
  const manifest = blob && (await sharing.split(blob));
  if (manifest === undefined) return undefined;
  refuseTooMany(manifest.chunkCount, gatewayLimits.remoteChunksCountMax, 'chunks');
  const chunks = await Array.fromAsync(new ManifestReader(blobs, manifest).chunksFrom(0));
  if (isBlake3) return chunks.map((chunk) => chunk.digest);
  // The server computed these hashes itself, when it cut the blob.
  const aliases = chunks.map((chunk) => ({ key: toHash(chunk.sha256), bytes: encodeAlias(chunk.digest) }));
  for (let at = 0; at < aliases.length; at += protocolLimits.batchItemsCountMax) {
    await keyRecords.keep(aliases.slice(at, at + protocolLimits.batchItemsCountMax));
  }
  return chunks.map((chunk) => toDigest(toHash(chunk.sha256), chunk.digest.size));
}

/** Stores the concatenation of existing chunks as a blob. The server reads them all, to verify the blob's digest. */
export async function spliceBlob(
  deps: BlobChunksDeps,
  { blobDigest, chunkDigests, digestFunction }: SpliceBlobRequest,
  principal: Principal,
  signal: AbortSignal,
) {
  refuseTooMany(chunkDigests.length, gatewayLimits.remoteChunksCountMax, 'chunks');
  const digest = fromRemoteDigest(blobDigest);
  const store = storeFor(deps, digestFunction);
  const [present] = await store.stat([digest.hash], { intent: 'keep', precedesWrite: chunkDigests.length > 0 });
  if (present?.size === digest.size) return { blobDigest: blobDigest! };
  // A chunk may be repeated, so a small request can describe a blob of any size.
  if (digest.size > remoteSplicedBytesMax) {
    throw new CairnError('invalid_argument', `a spliced blob must not exceed ${remoteSplicedBytesMax} bytes`);
  }
  const chunks = chunkDigests.map(fromRemoteDigest).filter(({ size }) => size > 0);
  const lengths = chunks.map(({ size }) => size);
  const total = lengths.reduce((sum, length) => sum + length, 0);
  if (total !== digest.size) {
    throw new CairnError('invalid_argument', `the chunks have ${total} bytes, but the blob has ${digest.size}`);
  }
  const quota = quotaOfCaller(principal);
  // A splice that shares its chunks writes none of their bytes, so it skips the store's admission step.
  const refusal = sizeRefusal(total, deps.blobBytesMax, quota);
  if (refusal !== undefined && expandsTooMuch(distinctBytes(chunks), total))
    await orFinalRefusal(Promise.reject(refusal));
  const isBlake3 = digestFunction === DigestFunction_Value.BLAKE3;
  // The upstream sees only the tier's own rights and quota.
  if (
    deps.forwarded &&
    refusal === undefined &&
    (isBlake3 || !(await hasHiddenObject(deps, principal, [digest, ...chunks])))
  ) {
    await orFinalRefusal(deps.forwarded.splice(digest, chunks, isBlake3, signal));
    return { blobDigest: blobDigest! };
  }
  const pieces = async function* () {
    for (const chunk of chunks) {
      const handle = await open(store, chunk);
      try {
        yield* piecesOf(handle, signal);
      } finally {
        await handle.close();
      }
    }
  };
  const splicing = deps.forwarded ? deps : forCaller(deps.chunks.splicing(lengths), principal);
  await orFinalRefusal(storeFor(splicing, digestFunction).write(pieces(), { expect: digest, quota, signal }));
  return { blobDigest: blobDigest! };
}

/** Whether one of these SHA-256 digests is a git-lfs object that the caller may not read. */
async function hasHiddenObject(
  { keyRecords, lfsAccess }: BlobChunksDeps,
  principal: Principal,
  digests: readonly Digest[],
): Promise<boolean> {
  if (!needsName(principal, 'read')) return false;
  const oids = digests.map(({ hash }) => hash);
  const [blobs, readers] = await Promise.all([findAliased(keyRecords, oids), lfsAccess.readersOf(oids)]);
  return readers.some((each, index) => blobs[index] !== undefined && !mayReadObject(principal, each));
}

function distinctBytes(chunks: readonly Digest[]): number {
  const sizes = new Map(chunks.map(({ hash, size }) => [hashHex(hash), size]));
  return [...sizes.values()].reduce((sum, size) => sum + size, 0);
}

/** Throws `not_found` if the blob is missing or damaged. */
async function open(store: NamedBlobs, digest: Digest): Promise<BlobHandle> {
  const handle = await store.open(digest.hash).catch(rethrowDamageAsMiss);
  if (handle?.digest.size === digest.size) return handle;
  await handle?.close();
  throw absent(digest);
}

function absent({ hash, size }: Digest): CairnError {
  return new CairnError('not_found', `there is no blob ${hashHex(hash)} of ${size} bytes`);
}

async function* piecesOf(handle: BlobHandle, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const { size } = handle.digest;
  handle.willRead?.({ start: 0, end: size });
  for (let start = 0; start < size; start += storeLimits.readBytesMax) {
    await yieldTurn(signal);
    yield await handle
      .read({ start, end: Math.min(start + storeLimits.readBytesMax, size) })
      .catch(rethrowDamageAsMiss);
  }
}
