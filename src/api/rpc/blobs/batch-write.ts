// BlobService.BatchWrite: stores many small blobs from one message, each with its own status. They go to the store in
// one call, so that they share group commits.
// This is the general handler. Most calls run ../fast-path/batch-write.ts.

import { type Digest, digestKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { BlobStore, NamedBlob, WriteManyOptions } from '../../../base/store/blob-store.js';
import type {
  BatchWriteRequest,
  BatchWriteRequest_Item,
  BatchWriteResponse_Item,
  ItemStatus,
} from '../../../gen/cairn/v1/blob_service_pb.js';
import type { BatchCall } from './batch-call.js';
import type { BlobDeps } from './blob-deps.js';
import { fromDigestMessage } from './digest-message.js';
import { itemFailure, itemSuccess } from './item-status.js';
import { refuseTooMany } from './missing-digests.js';

/**
 * Throws `too_large` above `batchItemsCountMax` items or `batchWriteAcceptedBytesMax` bytes, and `unavailable` if the
 * store is closed. All other errors are reported per item. An existing blob counts as a success.
 */
export async function batchWrite(
  { store, keptUntil }: Pick<BlobDeps, 'store' | 'keptUntil'>,
  { items, asParts, copiesMin }: BatchWriteRequest,
  { signal, errors }: BatchCall,
): Promise<BatchWritten> {
  const until = keptUntil?.() ?? 0;
  refuseLargeBatch(
    items.length,
    items.reduce((sum, { data }) => sum + data.length, 0),
  );
  const options = { signal, collectable: asParts || undefined, copiesMin: copiesMin || undefined };
  const { outcomes, copies } = await writeBatch(store, items.map(toNamedBlob), options);
  const digests = items.map(({ digest }) => digest);
  return { items: batchWritten(digests, outcomes, errors), keptUntilMs: BigInt(until), copies };
}

export interface BatchWritten {
  readonly items: BatchWriteResponse_Item[];
  readonly keptUntilMs: bigint;
  readonly copies: number;
}

/** Builds the response items, which repeat every digest. */
export function batchWritten(
  digests: readonly BatchWriteResponse_Item['digest'][],
  outcomes: readonly (boolean | CairnError)[],
  errors: BatchCall['errors'],
): BatchWriteResponse_Item[] {
  return outcomes.map((outcome, index) => {
    if (outcome instanceof CairnError) return writtenItem(digests[index], itemFailure(outcome, errors), false);
    return writtenItem(digests[index], itemSuccess, outcome);
  });
}

export function refuseLargeBatch(count: number, bytes: number): void {
  refuseTooMany(count, protocolLimits.batchItemsCountMax, 'items');
  if (bytes > callLimits.batchWriteAcceptedBytesMax) {
    throw new CairnError('too_large', `${bytes} bytes in one batch, at most ${callLimits.batchWriteAcceptedBytesMax}`);
  }
}

export interface BatchOutcome {
  /** For each blob, in order: whether it already existed, or why it was not stored. */
  readonly outcomes: (boolean | CairnError)[];
  /** The lowest number of durable replicas among the stored blobs; 0 without replication. */
  readonly copies: number;
}

/** Errors in `blobs` are passed through as outcomes. */
export async function writeBatch(
  store: Pick<BlobStore, 'writeMany'>,
  blobs: readonly (NamedBlob | CairnError)[],
  options: WriteManyOptions & { readonly signal: AbortSignal },
): Promise<BatchOutcome> {
  const named = blobs.filter((blob) => !(blob instanceof CairnError)) as NamedBlob[];
  const results = await store.writeMany(named, options);
  const canceled = options.signal.aborted && results.find((result) => result instanceof CairnError);
  if (canceled) throw canceled;
  const wasThere = presenceBefore(results);
  let next = 0;
  const outcomes = blobs.map((blob) => {
    if (blob instanceof CairnError) return blob;
    const result = results[next++]!;
    return result instanceof CairnError ? result : result.existed && wasThere(result.digest);
  });
  return { outcomes, copies: fewestCopies(results) };
}

function fewestCopies(results: Awaited<ReturnType<BlobStore['writeMany']>>): number {
  let fewest: number | undefined;
  for (const result of results) {
    if (!(result instanceof CairnError)) fewest = Math.min(fewest ?? Number.POSITIVE_INFINITY, result.copies ?? 0);
  }
  return fewest ?? 0;
}

/** Equivalent to `create`, but much faster. */
function writtenItem(
  digest: BatchWriteResponse_Item['digest'],
  status: ItemStatus,
  existed: boolean,
): BatchWriteResponse_Item {
  const item = { $typeName: 'cairn.v1.BatchWriteResponse.Item', status, existed } as const;
  return digest === undefined ? item : { ...item, digest };
}

function toNamedBlob({ digest, data }: BatchWriteRequest_Item): NamedBlob | CairnError {
  try {
    return checkedBlob({ digest: fromDigestMessage(digest), bytes: data });
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/** Returns a `digest_mismatch` error if the length differs from the declared size. */
export function checkedBlob(blob: NamedBlob): NamedBlob | CairnError {
  if (blob.digest.size === blob.bytes.length) return blob;
  return new CairnError('digest_mismatch', `expected ${blob.digest.size} bytes, got ${blob.bytes.length}`);
}

/** Distinguishes blobs that existed before the call from duplicates within the batch. */
function presenceBefore(results: Awaited<ReturnType<BlobStore['writeMany']>>): (digest: Digest) => boolean {
  const existed = (result: (typeof results)[number]) => !(result instanceof CairnError) && result.existed;
  if (!results.some(existed) || results.every(existed)) return () => true;
  const brought = new Set<string>();
  for (const result of results) {
    if (!(result instanceof CairnError) && !result.existed) brought.add(digestKey(result.digest));
  }
  return (digest) => !brought.has(digestKey(digest));
}
