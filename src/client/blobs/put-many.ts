// Bulk upload. Checks groups of digests for missing blobs, then uploads small blobs in batches and large ones
// individually, with a bound on the bytes in flight. Memory is bounded: items are pulled from the source one
// group at a time, and content is read only when its transfer starts.
//
// A blob that is unreadable or rejected fails individually. An error that affects all blobs (no connection, no
// permission, no space) aborts the run.

import { TaskGroup } from '../../base/async/task-group.js';
import { concatBytes } from '../../base/bytes.js';
import { type Digest, digestKey } from '../../base/digest.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobSource, NamedBlob } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import { digestArgument, isExactDigest, sequenceArgument, wrongType } from '../arguments.js';
import { type ContentInput, sourceArgument } from '../content-argument.js';
import type { UploadOptions } from '../transport/blob-connection.js';
import { type BaseInput, baseArgument, type DeltaUpload, type ReuseOptions } from '../transport/delta-calls.js';
import { failingAsSource, fatalTransferCodes, sourceError, toCairnError } from '../transport/error-codes.js';
import { TransferGroup } from '../transport/transfer-group.js';
import { type BlobPack, packBlobs, selectBlobs } from './blob-pack.js';
import { deltaOrWhole } from './delta-or-whole.js';
import { allIfDenied } from './negotiate.js';

/** Blobs and bytes per batch that `putMany` takes from its source. A batch is full when it reaches either. */
export const putBatchCountMax = 4096;
const putBatchBytesMax = 16 * mib;
/** Batches that `putMany` has read from its source but not yet fully started to upload. */
export const putBatchesInFlightCountMax = 2;
/** The uploads of large blobs that `putMany` remembers. The server reports older ones as present. */
const rememberedUploadsCountMax = 1024;

export interface PutItem extends Pick<DeltaUpload, 'openRange' | 'compared'> {
  readonly digest: Digest;
  /** Opens the content from the start. Called only if the server is missing the blob, and again for a retry. */
  open(): ContentInput | Promise<ContentInput>;
  /**
   * Returns stored content that resembles this one, so that only the differences are sent. Called only in Node, and only
   * for a missing blob above 64 KiB. `open` is then called more than once.
   */
  like?(): BaseInput | undefined | Promise<BaseInput | undefined>;
}

/** Small blobs already encoded in wire format. Must fit in one BatchWrite. */
export interface PutPack {
  readonly pack: BlobPack;
}

export type PutOutcome =
  { readonly status: 'uploaded' | 'present' } | { readonly status: 'failed'; readonly error: CairnError };

export interface PutManyOptions<Item extends PutItem, Pack extends PutPack = never>
  extends UploadOptions,
    ReuseOptions {
  /** Called once for every item, in no particular order. */
  readonly onOutcome?: ((item: Item, outcome: PutOutcome) => void) | undefined;
  /** Like `onOutcome`, for each blob of a pack. */
  readonly onPackOutcome?: ((pack: Pack, index: number, outcome: PutOutcome) => void) | undefined;
  /** Called once per pack, when its buffer can be reused. */
  readonly onPackEnd?: ((pack: Pack) => void) | undefined;
  /** Called once for each distinct blob that the server is missing. */
  readonly onMissing?: ((digest: Digest) => void) | undefined;
}

export interface PutSummary {
  readonly uploadedCount: number;
  readonly uploadedBytes: number;
  readonly presentCount: number;
  readonly presentBytes: number;
  readonly failedCount: number;
  /** The error of the first failed blob. `onOutcome` reports every error. */
  readonly firstError?: CairnError;
}

export interface PutCalls {
  missing(digests: readonly Digest[], signal: AbortSignal | undefined): Promise<Digest[]>;
  batchWrite(pack: BlobPack, signal: AbortSignal | undefined): Promise<(boolean | CairnError)[]>;
  upload(digest: Digest, source: BlobSource, options: UploadOptions): Promise<boolean>;
  /** Like `DeltaCalls.uploadBlob`. Undefined if delta transfers are off. */
  readonly uploadDelta?: ((digest: Digest, upload: DeltaUpload) => Promise<boolean | undefined>) | undefined;
  concurrency(): Promise<number>;
}

/** Errors that would affect every other blob too. */
const fatalCodes: ReadonlySet<ErrorCode> = new Set([
  ...fatalTransferCodes,
  'overloaded',
  'storage',
  'internal',
  'unimplemented',
]);

export async function putMany<Item extends PutItem, Pack extends PutPack = never>(
  calls: PutCalls,
  items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
  options: PutManyOptions<Item, Pack>,
): Promise<PutSummary> {
  return new Put<Item, Pack>(calls, options).run(sequenceArgument(items, 'items'));
}

const present: PutOutcome = { status: 'present' };
const uploaded: PutOutcome = { status: 'uploaded' };

/** One or more items with the same digest. The content is sent once; if an item is unreadable, the next is tried. */
type Duplicates<Item> = readonly Item[];

class Put<Item extends PutItem, Pack extends PutPack> {
  readonly #groups = new TaskGroup(putBatchesInFlightCountMax);
  /** Created on the first upload, because it costs an RPC and most syncs upload nothing. */
  #transfers: Promise<TransferGroup> | undefined;
  readonly #sum = { uploadedCount: 0, uploadedBytes: 0, presentCount: 0, presentBytes: 0, failedCount: 0 };
  /** Whether each has succeeded, by digest. A later group may have found the blob missing before that. */
  readonly #uploads = new Map<string, Promise<boolean>>();
  #firstError: CairnError | undefined;
  /** Aborted by the first fatal error, which cancels everything in flight. */
  readonly #failed = new AbortController();
  readonly #signal: AbortSignal;

  constructor(
    private readonly calls: PutCalls,
    private readonly options: PutManyOptions<Item, Pack>,
  ) {
    this.#signal = options.signal ? AbortSignal.any([options.signal, this.#failed.signal]) : this.#failed.signal;
  }

  async run(items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>): Promise<PutSummary> {
    try {
      for await (const group of inGroups<Item, Pack>(items)) {
        if (this.#signal.aborted) break;
        await this.#groups.start(() =>
          this.#abortOnError('pack' in group ? this.#putPack(group) : this.#putGroup(group)),
        );
      }
    } finally {
      // Drain the groups first, because they start transfers. Their errors are already in `#failed`.
      await this.#groups.drain().catch(() => {});
      await this.#transfers?.then((transfers) => transfers.drain()).catch(() => {});
    }
    const { reason } = this.#failed.signal;
    if (reason !== undefined) throw toCairnError(reason, this.options.signal);
    if (this.options.signal?.aborted) throw new CairnError('canceled', 'canceled');
    return { ...this.#sum, ...(this.#firstError && { firstError: this.#firstError }) };
  }

  async #abortOnError(work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      this.#failed.abort(error);
      throw error;
    }
  }

  async #findMissing(digests: readonly Digest[]): Promise<Digest[]> {
    const wanted = await this.calls.missing(digests, this.#signal).catch(allIfDenied([...digests]));
    for (const digest of wanted) this.options.onMissing?.(digest);
    return wanted;
  }

  /** Resolves when every upload of the group has been started. */
  async #putGroup(group: readonly Item[]): Promise<void> {
    const digests = group.map((item) => item.digest);
    const wanted = await this.#findMissing(digests);
    const missing = new Set(wanted.map(digestKey));
    const duplicates = new Map<string, Item[]>();
    for (const item of group) {
      const name = digestKey(item.digest);
      if (!missing.has(name)) this.#settle(item, present);
      else {
        const others = duplicates.get(name);
        if (others === undefined) duplicates.set(name, [item]);
        else others.push(item);
      }
    }
    const all = [...duplicates.values()];
    const isSmall = ([item]: Duplicates<Item>) => item!.digest.size <= clientLimits.batchedBlobBytesMax;
    for (const batch of inBatches(all.filter(isSmall))) await this.#transfer(() => this.#putBatch(batch));
    for (const items of all)
      if (!isSmall(items)) await this.#transfer(() => this.#putLarge(items), items[0]!.digest.size);
  }

  /** Resolves when the upload of the pack's missing blobs has started. */
  async #putPack(pack: Pack): Promise<void> {
    const { digests } = pack.pack;
    const wanted = await this.#findMissing(digests);
    if (wanted.length === digests.length) {
      const indexes = digests.map((_, index) => index);
      await this.#transfer(() => this.#sendPack(pack, pack.pack, indexes));
      return;
    }
    const missing = new Set(wanted.map(digestKey));
    const indexes: number[] = [];
    for (const [index, digest] of digests.entries()) {
      // Send only the first of any duplicates.
      if (missing.size > 0 && missing.delete(digestKey(digest))) indexes.push(index);
      else this.#settlePacked(pack, index, present);
    }
    const selected = indexes.length > 0 ? selectBlobs(pack.pack, indexes) : undefined;
    if (selected !== undefined) await this.#transfer(() => this.#sendPack(pack, selected, indexes));
    else this.options.onPackEnd?.(pack);
  }

  async #sendPack(pack: Pack, selected: BlobPack, indexes: readonly number[]): Promise<void> {
    const outcomes = await this.calls.batchWrite(selected, this.#signal);
    for (const [i, outcome] of outcomes.entries()) {
      const index = indexes[i]!;
      if (outcome instanceof CairnError) {
        if (fatalCodes.has(outcome.code)) throw outcome;
        this.#settlePacked(pack, index, { status: 'failed', error: outcome });
      } else {
        this.options.onSent?.(selected.digests[i]!.size);
        this.#settlePacked(pack, index, outcome ? present : uploaded);
      }
    }
    this.options.onPackEnd?.(pack);
  }

  async #transfer(work: () => Promise<void>, bytes?: number): Promise<void> {
    this.#transfers ??= this.calls.concurrency().then((count) => new TransferGroup(count));
    await (await this.#transfers).start(() => this.#abortOnError(work()), bytes);
  }

  async #putLarge(items: Duplicates<Item>): Promise<void> {
    const key = digestKey(items[0]!.digest);
    const earlier = this.#uploads.get(key);
    if (earlier !== undefined && (await earlier)) return this.#stored(items, true);
    const upload = this.#putOne(items);
    this.#uploads.set(key, upload);
    if (this.#uploads.size > rememberedUploadsCountMax) this.#uploads.delete(this.#uploads.keys().next().value!);
    await upload;
  }

  /** Returns whether the blob is stored. */
  async #putOne([item, ...others]: Duplicates<Item>): Promise<boolean> {
    if (item === undefined) return false;
    try {
      const { onSent } = this.options;
      const how = { signal: this.#signal, onSent, reopen: () => opened(item) };
      const uploadWhole = async () => this.calls.upload(item.digest, await opened(item), how);
      const existed = await deltaOrWhole(this.#putDelta(item), uploadWhole);
      this.#stored([item, ...others], existed);
      return true;
    } catch (error) {
      this.#fail(item, error);
      return this.#putOne(others);
    }
  }

  /** Resolves to undefined if the blob must be uploaded whole. */
  async #putDelta(item: Item): Promise<boolean | undefined> {
    const { uploadDelta } = this.calls;
    if (uploadDelta === undefined || item.digest.size <= clientLimits.batchedBlobBytesMax) return undefined;
    const like = await item.like?.();
    if (like === undefined) return undefined;
    const { onSent, onReused } = this.options;
    const content = { open: () => opened(item), openRange: item.openRange?.bind(item), compared: item.compared };
    return uploadDelta(item.digest, {
      bases: [baseArgument(like)],
      ...content,
      onSent,
      onReused,
      signal: this.#signal,
    });
  }

  async #putBatch(batch: readonly Duplicates<Item>[]): Promise<void> {
    const read: { readonly items: Duplicates<Item>; readonly blob: NamedBlob }[] = [];
    for (const items of batch) {
      const item = items[0]!;
      const { digest } = item;
      try {
        const source = opened(item);
        // Avoid an `await` for in-memory content: this runs thousands of times.
        const bytes = source instanceof Uint8Array ? checkLength(source, digest) : await bytesOf(await source, digest);
        read.push({ items, blob: { digest, bytes } });
      } catch (error) {
        this.#fail(item, error);
        await this.#putOne(items.slice(1));
      }
    }
    if (read.length === 0) return;
    const outcomes = await this.calls.batchWrite(packBlobs(read.map(({ blob }) => blob)), this.#signal);
    for (let i = 0; i < read.length; i++) {
      const { items, blob } = read[i]!;
      const outcome = outcomes[i]!;
      if (outcome instanceof CairnError) {
        this.#fail(items[0]!, outcome);
        await this.#putOne(items.slice(1));
      } else {
        this.options.onSent?.(blob.bytes.length);
        this.#stored(items, outcome);
      }
    }
  }

  #stored(items: Duplicates<Item>, existed: boolean): void {
    this.#settle(items[0]!, existed ? present : uploaded);
    for (let i = 1; i < items.length; i++) this.#settle(items[i]!, present);
  }

  /** Records the item as failed, or throws if the error is fatal to the run. */
  #fail(item: Item, error: unknown): void {
    const failure = toCairnError(error, this.options.signal);
    if (fatalCodes.has(failure.code)) throw failure;
    this.#settle(item, { status: 'failed', error: failure });
  }

  #settle(item: Item, outcome: PutOutcome): void {
    this.#count(item.digest, outcome);
    this.options.onOutcome?.(item, outcome);
  }

  #settlePacked(pack: Pack, index: number, outcome: PutOutcome): void {
    this.#count(pack.pack.digests[index]!, outcome);
    this.options.onPackOutcome?.(pack, index, outcome);
  }

  #count({ size }: Digest, outcome: PutOutcome): void {
    if (outcome.status === 'failed') {
      this.#sum.failedCount++;
      this.#firstError ??= outcome.error;
    } else {
      this.#sum[`${outcome.status}Count`]++;
      this.#sum[`${outcome.status}Bytes`] += size;
    }
  }
}

/** Groups items until `putBatchCountMax` or `putBatchBytesMax` is reached. Packs pass through unchanged. */
async function* inGroups<Item extends PutItem, Pack extends PutPack>(
  items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
): AsyncGenerator<readonly Item[] | Pack> {
  let group: Item[] = [];
  let bytes = 0;
  let index = -1;
  for await (const given of items) {
    index++;
    if (typeof given !== 'object' || given === null) throw wrongType(`items[${index}]`, '{ digest, open }', given);
    if ('pack' in given) {
      yield given;
      continue;
    }
    const item = checkedItem(given, index);
    group.push(item);
    bytes += item.digest.size;
    if (group.length < putBatchCountMax && bytes < putBatchBytesMax) continue;
    yield group;
    group = [];
    bytes = 0;
  }
  if (group.length > 0) yield group;
}

/** Validates an item. Returns a copy if its digest needs conversion. */
function checkedItem<Item extends PutItem>(item: Item, index: number): Item {
  if (typeof item.open !== 'function')
    throw wrongType(`items[${index}].open`, 'a function that returns the bytes', item.open);
  if (item.like !== undefined && typeof item.like !== 'function')
    throw wrongType(`items[${index}].like`, 'a function that returns a digest', item.like);
  if (isExactDigest(item.digest)) return item;
  const { digest, open, like }: PutItem = item;
  const methods = { open: open.bind(item), like: like?.bind(item) };
  return Object.assign({}, item, { digest: digestArgument(digest, `items[${index}].digest`), ...methods });
}

/** Splits items into batches that each fit in one BatchWrite. */
function* inBatches<Item extends PutItem>(all: readonly Duplicates<Item>[]): Generator<readonly Duplicates<Item>[]> {
  let batch: Duplicates<Item>[] = [];
  let bytes = 0;
  for (const items of all) {
    const { size } = items[0]!.digest;
    if (batch.length === protocolLimits.batchItemsCountMax || bytes + size > clientLimits.batchWriteBytesMax) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(items);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

/** Opens the item, synchronously if its `open` is synchronous. */
function opened(item: PutItem): BlobSource | Promise<BlobSource> {
  try {
    const source = item.open();
    return isPromise(source) ? openedLater(source) : guarded(source);
  } catch (error) {
    throw sourceError(error);
  }
}

function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as Partial<Promise<T>> | undefined)?.then === 'function';
}

async function openedLater(opening: Promise<ContentInput>): Promise<BlobSource> {
  try {
    return guarded(await opening);
  } catch (error) {
    throw sourceError(error);
  }
}

function guarded(content: ContentInput): BlobSource {
  const source = sourceArgument(content, 'the result of open()');
  return source instanceof Uint8Array ? source : failingAsSource(source);
}

/** Reads a small source. Throws `digest_mismatch` if its length differs from the digest's size. */
async function bytesOf(source: BlobSource, digest: Digest): Promise<Uint8Array> {
  if (source instanceof Uint8Array) return checkLength(source, digest);
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of source) {
    pieces.push(new Uint8Array(piece));
    length += piece.length;
    if (length > digest.size) break;
  }
  return checkLength(concatBytes(pieces), digest);
}

function checkLength(bytes: Uint8Array, digest: Digest): Uint8Array {
  if (bytes.length === digest.size) return bytes;
  throw new CairnError('digest_mismatch', `the source is not ${digest.size} bytes long`);
}
