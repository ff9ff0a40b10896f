// BlobService.BatchWrite: many small blobs in one message, each with an outcome of its own. The store takes all at once, so that
// they share group commits; the message bounds their bytes.

import type { BlobStore, NamedBlob, WriteManyOptions } from '../../../base/blob-store.js';
import { type Digest, digestKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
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
 * `too_large` for more than `batchItemsCountMax` items or `batchWriteAcceptedBytesMax` bytes, `unavailable` when the store
 * is closed; everything else is the status of an item. A blob that is there already is a success.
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

/** The items of the answer, in which every digest is repeated. */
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

/** `too_large` for more items, or more bytes, than one batch may have. */
export function refuseLargeBatch(count: number, bytes: number): void {
  refuseTooMany(count, limits.batchItemsCountMax, 'items');
  if (bytes > limits.batchWriteAcceptedBytesMax) {
    throw new CairnError('too_large', `${bytes} bytes in one batch, at most ${limits.batchWriteAcceptedBytesMax}`);
  }
}

export interface BatchOutcome {
  /** For each blob, in order: whether it was there before, or why it is not stored. */
  readonly outcomes: (boolean | CairnError)[];
  /** On how many nodes at least each stored blob is durable; 0 where each keeps its own. */
  readonly copies: number;
}

/** An error in `blobs` is its own outcome. */
export async function writeBatch(
  store: Pick<BlobStore, 'writeMany'>,
  blobs: readonly (NamedBlob | CairnError)[],
  options: WriteManyOptions & { readonly signal: AbortSignal },
): Promise<BatchOutcome> {
  const named = blobs.filter((blob) => !(blob instanceof CairnError)) as NamedBlob[];
  const answers = await store.writeMany(named, options);
  const canceled = options.signal.aborted && answers.find((answer) => answer instanceof CairnError);
  if (canceled) throw canceled;
  const wasThere = presenceBefore(answers);
  let next = 0;
  const outcomes = blobs.map((blob) => {
    if (blob instanceof CairnError) return blob;
    const answer = answers[next++]!;
    return answer instanceof CairnError ? answer : answer.existed && wasThere(answer.digest);
  });
  return { outcomes, copies: fewestCopies(answers) };
}

function fewestCopies(answers: Awaited<ReturnType<BlobStore['writeMany']>>): number {
  let fewest: number | undefined;
  for (const answer of answers) {
    if (!(answer instanceof CairnError)) fewest = Math.min(fewest ?? Number.POSITIVE_INFINITY, answer.copies ?? 0);
  }
  return fewest ?? 0;
}

/** A message as `create` would make it, at a fraction of the time. */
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

/** `digest_mismatch` when the bytes are more or fewer than declared. */
export function checkedBlob(blob: NamedBlob): NamedBlob | CairnError {
  if (blob.digest.size === blob.bytes.length) return blob;
  return new CairnError('digest_mismatch', `expected ${blob.digest.size} bytes, got ${blob.bytes.length}`);
}

/** Whether a blob that existed was there before the call, and not only since the call has stored an equal one. */
function presenceBefore(answers: Awaited<ReturnType<BlobStore['writeMany']>>): (digest: Digest) => boolean {
  const existed = (answer: (typeof answers)[number]) => !(answer instanceof CairnError) && answer.existed;
  if (!answers.some(existed) || answers.every(existed)) return () => true;
  const brought = new Set<string>();
  for (const answer of answers) {
    if (!(answer instanceof CairnError) && !answer.existed) brought.add(digestKey(answer.digest));
  }
  return (digest) => !brought.has(digestKey(digest));
}
