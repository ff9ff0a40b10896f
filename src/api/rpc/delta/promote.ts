// DeltaService.Promote: makes collectable blobs standalone by writing them again from the store's own copies, which
// works on every backend. A blob is rewritten at most once, since it is standalone afterwards.

import { concurrently } from '../../../base/async/concurrently.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobStore, NamedBlob } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import type { PromoteRequest } from '../../../gen/cairn/v1/delta_service_pb.js';
import type { HeldBytes } from '../../flow/held-bytes.js';
import { blobBlocks } from '../blobs/blob-blocks.js';
import { fromDigestMessage } from '../blobs/digest-message.js';
import { openRange } from '../blobs/download.js';
import { type MissingDigestsDeps, missingDigests, refuseTooMany } from '../blobs/missing-digests.js';
import type { ContentDeps } from './stored-content.js';

/** Small blobs that one Promote call holds in memory. */
const promotedBatchBytesMax = mib;

export type PromoteDeps = ContentDeps & MissingDigestsDeps;

interface PromoteCall {
  readonly signal: AbortSignal;
  readonly held: HeldBytes | undefined;
}

interface WriteCall {
  readonly signal: AbortSignal;
  readonly copiesMin: number | undefined;
}

/** Returns the blobs of which there is no intact copy. */
export async function promote(
  deps: PromoteDeps,
  request: PromoteRequest,
  { signal, held }: PromoteCall,
): Promise<Digest[]> {
  refuseTooMany(request.digests.length, protocolLimits.batchItemsCountMax, 'digests');
  const call = { signal, copiesMin: request.copiesMin || undefined };
  const wanted = (await missingDigests(deps, request.digests, signal, call)).map(fromDigestMessage);
  const isSmall = ({ size }: Digest) => size <= storeLimits.packedBlobBytesMax;
  const missing: Digest[] = [];
  await held?.reserve('processing', promotedBatchBytesMax);
  for (const batch of inBatches(wanted.filter(isSmall))) missing.push(...(await promoteSmall(deps.store, batch, call)));
  for (const digest of wanted) {
    if (!isSmall(digest) && (await unlessLost(promoteLarge(deps, digest, call))) === undefined) missing.push(digest);
  }
  return missing;
}

/** Returns the blobs that are missing. */
async function promoteSmall(store: BlobStore, digests: readonly Digest[], call: WriteCall): Promise<Digest[]> {
  const read = await concurrently(digests, callLimits.batchConcurrencyMax, call.signal, (digest) =>
    unlessLost(readSmall(store, digest)),
  );
  const found = read.filter((blob) => blob !== undefined);
  for (const result of await store.writeMany(found, call)) if (result instanceof CairnError) throw result;
  return digests.filter((_, index) => read[index] === undefined);
}

async function readSmall(store: BlobStore, digest: Digest): Promise<NamedBlob> {
  const { handle, range } = await openRange(store, { digest });
  return { digest, bytes: await handle.read(range).finally(() => handle.close()) };
}

function promoteLarge(deps: ContentDeps, digest: Digest, call: WriteCall) {
  // The blob is opened only if the store starts to read, because only then does it also close the stream.
  async function* content(): AsyncGenerator<Uint8Array> {
    const { handle, range } = await openRange(deps.store, { digest });
    yield* blobBlocks(handle, range, call.signal, deps);
  }
  throwIfCanceled(call.signal);
  return deps.store.write(content(), { ...call, expect: digest });
}

/** Resolves to undefined if the work fails because the blob is missing or damaged. */
async function unlessLost<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (['not_found', 'corrupt'].includes(errorCode(error))) return undefined;
    throw error;
  }
}

function* inBatches(digests: readonly Digest[]): Generator<Digest[]> {
  let batch: Digest[] = [];
  let bytes = 0;
  for (const digest of digests) {
    if (bytes + digest.size > promotedBatchBytesMax) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(digest);
    bytes += digest.size;
  }
  if (batch.length > 0) yield batch;
}
