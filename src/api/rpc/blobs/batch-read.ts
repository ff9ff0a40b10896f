// BlobService.BatchRead: returns many small blobs in one response of bounded size. It first looks up the sizes and
// selects the blobs that fit, in request order, and then reads them with bounded concurrency.
// This is the general handler. Most calls run ../fast-path/batch-read.ts.

import { concurrently } from '../../../base/async/concurrently.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { BatchReadRequest, ItemStatus } from '../../../gen/cairn/v1/blob_service_pb.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import { authorizeBlobs, type PublicBlobDeps } from '../../auth/public-blobs.js';
import { base64Length } from '../call/base64.js';
import { readInto } from '../call/read-into.js';
import type { BatchCall } from './batch-call.js';
import { fromDigestMessage } from './digest-message.js';
import { blobNotFound } from './download.js';
import { itemFailure, itemSuccess } from './item-status.js';
import { type LookupDeps, refuseTooMany } from './missing-digests.js';

export interface BatchReadDeps extends Pick<LookupDeps, 'isTier'>, PublicBlobDeps {
  readonly store: Pick<BlobStore, 'stat' | 'open'>;
  /** Limits the lookups of all calls in one event loop iteration. */
  readonly lookups: TurnBudget;
}

export interface ReadItem {
  readonly digest: DigestMessage;
  readonly data: Uint8Array;
  readonly status: ItemStatus;
}

/** A digest, or the reason why it cannot be read. */
export type Planned = Digest | CairnError;

const noBytes = new Uint8Array(0);

/** The maximum overhead of an item besides its data and status message: tags, lengths, digest, code. */
const binaryItemBytes = 64;
const jsonItemBytes = 192;

/** The cost of a read in lookups: a base cost, plus one per `bytesPerLookup`. */
const lookupsPerRead = 16;
const bytesPerLookup = 2048;

/** Throws `too_large` above `batchItemsCountMax` digests. All other errors are reported per item. */
export async function batchRead(
  deps: BatchReadDeps,
  { digests }: BatchReadRequest,
  call: BatchCall,
): Promise<{ items: ReadItem[] }> {
  refuseTooMany(digests.length, protocolLimits.batchItemsCountMax, 'digests');
  const plan = await planBatch(deps, digests.map(parse), call);
  return batchReadResponse(digests, await readPlanned(deps, plan, call));
}

/** Builds the response, which repeats every digest. */
export function batchReadResponse(
  digests: readonly DigestMessage[],
  outcomes: readonly (Uint8Array | ItemStatus)[],
): { items: ReadItem[] } {
  return {
    items: outcomes.map((outcome, index) => {
      const digest = digests[index]!;
      if (outcome instanceof Uint8Array) return { digest, data: outcome, status: itemSuccess };
      return { digest, data: noBytes, status: outcome };
    }),
  };
}

/** Replaces missing blobs and those that do not fit with errors. Throws `overloaded` if over budget. */
export async function planBatch(
  deps: Omit<BatchReadDeps, 'lookups'>,
  requested: readonly Planned[],
  { principal, json, held }: BatchCall,
): Promise<Planned[]> {
  if (principal.isPublicOnly)
    await authorizeBlobs(
      deps,
      principal,
      requested.flatMap((item) => (item instanceof CairnError ? [] : [item.hash])),
    );
  const plan = fitIntoResponse(await findBlobs(deps, requested), json);
  await held?.reserve(
    'processing',
    plan.reduce((sum, item) => (item instanceof CairnError ? sum : sum + item.size), 0),
  );
  return plan;
}

/** Returns each item's bytes or error status. An item with a target buffer is read into it. */
export function readPlanned(
  { store, lookups }: BatchReadDeps,
  plan: readonly Planned[],
  call: BatchCall,
  targets: readonly Uint8Array[] = [],
): Promise<(Uint8Array | ItemStatus)[]> {
  return concurrently(plan, callLimits.batchConcurrencyMax, call.signal, async (item, index) => {
    try {
      if (item instanceof CairnError) throw item;
      // Reads from the page cache are synchronous, so yield to other calls here.
      const turn = lookups.take(lookupsPerRead + Math.ceil(item.size / bytesPerLookup));
      if (turn !== undefined) await turn;
      return await readWhole(store, item, targets[index]);
    } catch (error) {
      return itemFailure(error, call.errors);
    }
  });
}

/** Replaces the digests of missing blobs with errors. */
export async function findBlobs(
  { store, isTier }: Omit<BatchReadDeps, 'lookups'>,
  requested: readonly Planned[],
): Promise<Planned[]> {
  const wellFormed = requested.filter((item): item is Digest => !(item instanceof CairnError));
  const stats = await store.stat(
    wellFormed.map(({ hash }) => hash),
    isTier ? { willRead: wellFormed } : undefined,
  );
  const sizes = new Map(wellFormed.map((digest, index) => [digest, stats[index]?.size]));
  return requested.map((item) =>
    item instanceof CairnError || sizes.get(item) === item.size ? item : blobNotFound(store, item),
  );
}

function parse(message: DigestMessage): Planned {
  try {
    return fromDigestMessage(message);
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/** The greatest length of a binary response for this many items, whose blobs have `blobBytes` in all. */
export function batchResponseBytesMax(count: number, blobBytes: number): number {
  return Math.min(
    callLimits.responseBytesMax,
    blobBytes + count * (binaryItemBytes + callLimits.itemMessageCharactersMax),
  );
}

/** Selects items in order, and reserves space for every other item to carry the longest error message. */
function fitIntoResponse(items: readonly Planned[], json: boolean): Planned[] {
  const itemBytes = json ? jsonItemBytes : binaryItemBytes;
  const encodedBytes = (length: number) => (json ? base64Length(length) : length);
  let freeBytes = callLimits.responseBytesMax - items.length * (itemBytes + callLimits.itemMessageCharactersMax);
  return items.map((item) => {
    if (item instanceof CairnError) return item;
    const dataBytes = encodedBytes(item.size) - callLimits.itemMessageCharactersMax;
    if (dataBytes > freeBytes) return new CairnError('too_large', 'did not fit into this response');
    freeBytes -= dataBytes;
    return item;
  });
}

async function readWhole(store: BatchReadDeps['store'], digest: Digest, target?: Uint8Array): Promise<Uint8Array> {
  const { hash, size } = digest;
  const handle = await store.open(hash);
  if (handle === undefined) throw blobNotFound(store, digest);
  try {
    if (target === undefined && size <= storeLimits.readBytesMax) return await handle.read({ start: 0, end: size });
    const whole = target ?? new Uint8Array(size);
    if (size > storeLimits.readBytesMax) handle.willRead?.({ start: 0, end: size });
    for (let start = 0; start < size; start += storeLimits.readBytesMax) {
      const end = Math.min(start + storeLimits.readBytesMax, size);
      await readInto(whole.subarray(start, end), handle, { start, end });
    }
    return whole;
  } finally {
    await handle.close();
  }
}
