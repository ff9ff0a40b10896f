// BlobService.BatchRead: many small blobs in one answer of bounded size. First the sizes are looked up, and it is decided in the
// order of the request which blobs fit. Then these are read, a few at a time.

import type { BlobStore } from '../../../base/blob-store.js';
import { type Digest, formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { BatchReadRequest, ItemStatus } from '../../../gen/cairn/v1/blob_service_pb.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import { concurrently } from '../call/concurrently.js';
import { readInto } from '../call/read-into.js';
import type { BatchCall } from './batch-call.js';
import { fromDigestMessage } from './digest-message.js';
import { itemFailure, itemSuccess } from './item-status.js';
import { refuseTooMany } from './missing-digests.js';

export interface BatchReadDeps {
  readonly store: Pick<BlobStore, 'stat' | 'open'>;
  /** The look-ups that all calls together make in one turn of the event loop. */
  readonly lookups: TurnBudget;
}

export interface ReadItem {
  readonly digest: DigestMessage;
  readonly data: Uint8Array;
  readonly status: ItemStatus;
}

/** A digest, or why it cannot be read. */
export type Planned = Digest | CairnError;

const noBytes = new Uint8Array(0);

/** Most bytes of an item besides its data and its status message: tags, lengths, digest, code. */
const binaryItemBytes = 64;
const jsonItemBytes = 192;

/** What reading a small blob costs, in look-ups, and the bytes that cost one more. */
const lookupsPerRead = 16;
const bytesPerLookup = 2048;

/** `too_large` for more than `batchItemsCountMax` digests; everything else is the status of an item. */
export async function batchRead(
  deps: BatchReadDeps,
  { digests }: BatchReadRequest,
  call: BatchCall,
): Promise<{ items: ReadItem[] }> {
  refuseTooMany(digests.length, limits.batchItemsCountMax, 'digests');
  const plan = await planBatch(deps, digests.map(parse), call);
  return batchReadAnswer(digests, await readPlanned(deps, plan, call));
}

/** The answer, in which every digest is repeated. */
export function batchReadAnswer(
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

/** Replaces digests whose blobs are missing, or do not fit, by errors. `overloaded` when all calls together hold too much. */
export async function planBatch(
  { store }: Pick<BatchReadDeps, 'store'>,
  asked: readonly Planned[],
  { json, held }: BatchCall,
): Promise<Planned[]> {
  const plan = fitIntoAnswer(await findBlobs(store, asked), json);
  held?.take(plan.reduce((sum, item) => (item instanceof CairnError ? sum : sum + item.size), 0));
  return plan;
}

/** For each item its bytes, or what went wrong. Where an item has a room, its bytes are read into that. */
export function readPlanned(
  { store, lookups }: BatchReadDeps,
  plan: readonly Planned[],
  call: BatchCall,
  rooms: readonly Uint8Array[] = [],
): Promise<(Uint8Array | ItemStatus)[]> {
  return concurrently(plan, limits.batchConcurrencyMax, call.signal, async (item, index) => {
    try {
      if (item instanceof CairnError) throw item;
      // Reading what the system has in memory takes no turn of the event loop, so other calls are given their turns here.
      const turn = lookups.take(lookupsPerRead + Math.ceil(item.size / bytesPerLookup));
      if (turn !== undefined) await turn;
      return await readWhole(store, item, rooms[index]);
    } catch (error) {
      return itemFailure(error, call.errors);
    }
  });
}

/** Replaces digests whose blobs are missing by errors. */
export async function findBlobs(store: BatchReadDeps['store'], asked: readonly Planned[]): Promise<Planned[]> {
  const wellFormed = asked.filter((item): item is Digest => !(item instanceof CairnError));
  const stats = await store.stat(wellFormed.map(({ hash }) => hash));
  const sizes = new Map(wellFormed.map((digest, index) => [digest, stats[index]?.size]));
  return asked.map((item) => (item instanceof CairnError || sizes.get(item) === item.size ? item : notFound(item)));
}

function parse(message: DigestMessage): Planned {
  try {
    return fromDigestMessage(message);
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/** Takes items in order, as long as every later one still has room to fail with the longest message there is. */
function fitIntoAnswer(items: readonly Planned[], json: boolean): Planned[] {
  const itemBytes = json ? jsonItemBytes : binaryItemBytes;
  const encodedBytes = (length: number) => (json ? 4 * Math.ceil(length / 3) : length);
  let freeBytes = limits.responseBytesMax - items.length * (itemBytes + limits.itemMessageCharactersMax);
  return items.map((item) => {
    if (item instanceof CairnError) return item;
    const dataBytes = encodedBytes(item.size) - limits.itemMessageCharactersMax;
    if (dataBytes > freeBytes) return new CairnError('too_large', 'did not fit into this answer');
    freeBytes -= dataBytes;
    return item;
  });
}

async function readWhole(
  store: BatchReadDeps['store'],
  { hash, size }: Digest,
  room?: Uint8Array,
): Promise<Uint8Array> {
  const handle = await store.open(hash);
  if (handle === undefined) throw notFound({ hash, size });
  try {
    if (room === undefined && size <= limits.readBytesMax) return await handle.read({ start: 0, end: size });
    const whole = room ?? new Uint8Array(size);
    for (let start = 0; start < size; start += limits.readBytesMax) {
      const end = Math.min(start + limits.readBytesMax, size);
      await readInto(whole.subarray(start, end), handle, { start, end });
    }
    return whole;
  } finally {
    await handle.close();
  }
}

function notFound({ hash, size }: Pick<Digest, 'hash' | 'size'>): CairnError {
  return new CairnError('not_found', `no blob ${formatHash(hash)} of ${size} bytes`);
}
