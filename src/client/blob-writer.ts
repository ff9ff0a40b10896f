// The writes of `BlobClient`, which documents them. Chooses how a blob reaches the server: in a batch, by promotion, as
// a delta or as an upload.

import { interruptible, throwIfCanceled } from '../base/async/interruptible.js';
import { BlobReader } from '../base/blob-reader.js';
import { slicesOf } from '../base/bytes.js';
import { type Digest, toDigest } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobSource, NamedBlob, WriteResult } from '../base/store/blob-store.js';
import { checkExpected, type ExpectedBlob } from '../base/store/expected-blob.js';
import { mib } from '../base/units.js';
import type { HashEngine } from '../lib/blake3/hash-engine.js';
import {
  arrayArgument,
  blobArgument,
  checkOptionNames,
  type HashInput,
  isExactDigest,
  refuseOtherOptions,
} from './arguments.js';
import { batchWrite } from './blobs/batch.js';
import { asCollectable, packBlobs } from './blobs/blob-pack.js';
import { collect } from './blobs/collect.js';
import { deltaOrWhole } from './blobs/delta-or-whole.js';
import { makeStandalone } from './blobs/make-standalone.js';
import { type MissingOptions, negotiate } from './blobs/negotiate.js';
import {
  type PutCalls,
  type PutItem,
  type PutManyOptions,
  type PutPack,
  type PutSummary,
  putMany,
} from './blobs/put-many.js';
import { type BytesInput, bytesArgument, type ContentInput, sourceArgument } from './content-argument.js';
import type { PendingCalls } from './pending-calls.js';
import type { BlobConnection } from './transport/blob-connection.js';
import {
  type BaseInput,
  baseArgument,
  type ComparedBlob,
  type DeltaUpload,
  type ReuseOptions,
} from './transport/delta-calls.js';
import { isBrokenConnection, sourceError, toCairnError } from './transport/error-codes.js';
import type { CallOptions } from './transport/read-options.js';

/** From this size, `put` checks whether the server has a collectable copy before it uploads. */
const promotedPutBytesMin = mib;

export interface PutOptions extends CallOptions, ReuseOptions {
  /** Stored content that resembles this one. Node then sends only the differences, except of an unbuffered stream. */
  readonly like?: BaseInput | undefined;
  /** The expected digest. If it includes the size, a stream is uploaded without being buffered. */
  readonly expect?: HashInput | ExpectedBlob | undefined;
  readonly onSent?: ((bytes: number) => void) | undefined;
  /** Stores a collectable blob, which is garbage-collected once nothing references it. */
  readonly asPart?: boolean | undefined;
  /** The minimum number of replicas to wait for. See `UploadOptions.copiesMin`. */
  readonly copiesMin?: number | undefined;
}

const putOptionNames = {
  expect: true,
  like: true,
  asPart: true,
  copiesMin: true,
  onSent: true,
  onReused: true,
  signal: true,
} as const;

export type PutResult = Pick<WriteResult, 'digest' | 'existed'>;

export interface SmallBlob {
  readonly digest: HashInput;
  readonly bytes: BytesInput;
}

/** Content that can be read from any offset, any number of times. */
interface Seekable {
  readonly size: number;
  read(start: number, end: number): AsyncIterable<Uint8Array>;
}

interface SendOptions extends Omit<PutOptions, 'expect'>, Pick<DeltaUpload, 'openRange' | 'compared'> {
  /** Reads a stream again from its start. */
  readonly reopen?: () => AsyncIterable<Uint8Array>;
}

export class BlobWriter {
  constructor(
    private readonly connection: BlobConnection,
    private readonly hashEngine: HashEngine,
    private readonly pending: PendingCalls,
  ) {}

  async put(source: ContentInput, { expect, ...options }: PutOptions): Promise<PutResult> {
    checkOptionNames({ expect, ...options }, putOptionNames);
    const content = source instanceof Blob ? source : sourceArgument(source, 'source');
    const expected = expect === undefined ? undefined : blobArgument(expect, 'expect');
    // Small in-memory bytes wait only on the connection, which cancels its own calls when it is closed.
    const isSmall = content instanceof Uint8Array && content.length <= clientLimits.batchedBlobBytesMax;
    if (isSmall) return this.#hashAndPut(content, expected, options);
    return this.pending.run(options.signal, (signal) => this.#hashAndPut(content, expected, { ...options, signal }));
  }

  async putSeekable(content: Seekable, { expect, ...options }: PutOptions): Promise<PutResult> {
    checkOptionNames({ expect, ...options }, putOptionNames);
    const expected = expect === undefined ? undefined : blobArgument(expect, 'expect');
    const compared = await this.compare(content, options);
    const open = () => content.read(0, content.size);
    const digest = compared?.digest ?? (await this.#digestOf(open(), options.signal));
    checkExpected(expected, digest);
    return this.#put(open(), digest, { ...options, compared, reopen: open, openRange: content.read });
  }

  /** Returns undefined without reading if there is no base, or if a second read would cost little. */
  async compare({ size, read }: Seekable, { like, signal }: PutOptions): Promise<ComparedBlob | undefined> {
    const { deltas } = this.connection;
    if (like === undefined || !deltas?.isEnabled || size < protocolLimits.editedBlobBytesMin) return undefined;
    const upload = { bases: [baseArgument(like)], open: () => read(0, size), openRange: read, signal };
    return (await deltas.client()).compareBlob(size, upload);
  }

  async #hashAndPut(
    source: BlobSource | Blob,
    expect: ExpectedBlob | undefined,
    options: Omit<PutOptions, 'expect'>,
  ): Promise<PutResult> {
    if (source instanceof Blob && source.size <= clientLimits.batchedBlobBytesMax) {
      return this.#hashAndPut(await new BlobReader(source).read(0, source.size), expect, options);
    }
    if (expect?.size !== undefined) return this.#put(source, toDigest(expect.hash, expect.size), options);
    const { signal } = options;
    const isRereadable = source instanceof Blob || source instanceof Uint8Array;
    const whole = isRereadable
      ? source
      : await collect(interruptible(source, signal), clientLimits.unnamedSourceBytesMax);
    const digest =
      whole instanceof Blob
        ? await this.#digestOf(slicesOf(whole), signal)
        : toDigest(this.hashEngine.hash(whole), whole.length);
    checkExpected(expect, digest);
    return this.#put(whole, digest, options);
  }

  async #digestOf(pieces: AsyncIterable<Uint8Array>, signal: AbortSignal | undefined): Promise<Digest> {
    const hasher = this.hashEngine.createHasher();
    try {
      for await (const piece of pieces) {
        throwIfCanceled(signal);
        hasher.update(piece);
      }
    } catch (error) {
      hasher.discard();
      throw sourceError(error);
    }
    return hasher.digest();
  }

  async #put(source: BlobSource | Blob, digest: Digest, options: SendOptions): Promise<PutResult> {
    const { asPart, like, onReused, openRange, compared, ...how } = options;
    if (!(source instanceof Uint8Array) || source.length > clientLimits.batchedBlobBytesMax) {
      const uploadWhole = () => this.connection.upload(digest, source, { ...how, asParts: asPart });
      return { digest, existed: await deltaOrWhole(this.#putWithoutUpload(source, digest, options), uploadWhole) };
    }
    const { signal, onSent, copiesMin } = how;
    const pack = packBlobs([{ digest, bytes: source }]);
    const wanted = asPart ? asCollectable(pack) : pack;
    const [outcome] = await batchWrite(this.connection.call, wanted, { signal, copiesMin });
    if (outcome instanceof CairnError) throw outcome;
    onSent?.(source.length);
    return { digest, existed: outcome! };
  }

  /** Stores a blob by promotion or as a delta. Resolves to whether it existed, or to undefined if it must be uploaded. */
  async #putWithoutUpload(
    source: BlobSource | Blob,
    digest: Digest,
    { asPart, like, copiesMin, signal, reopen, ...how }: SendOptions,
  ): Promise<boolean | undefined> {
    const bases = like === undefined ? [] : [baseArgument(like)];
    const { deltas } = this.connection;
    if (deltas === undefined) return undefined;
    const isStream = reopen === undefined && !(source instanceof Uint8Array || source instanceof Blob);
    const hasBase = bases.length > 0 && deltas.isEnabled && !isStream;
    if (!asPart && (hasBase || digest.size >= promotedPutBytesMin)) {
      // An upload needs no permission to read.
      const missing = await makeStandalone(this.connection, [digest], { copiesMin, signal }).catch((error: unknown) => {
        if (errorCode(error) !== 'permission_denied') throw error;
      });
      // A stream is left to the upload, which closes it and which the server now ends immediately.
      if (missing?.length === 0) return isStream ? undefined : true;
    }
    if (!hasBase) return undefined;
    const open = reopen ?? (() => sourceArgument(source, 'source'));
    return (await deltas.client()).uploadBlob(digest, { ...how, bases, open, asParts: asPart, copiesMin, signal });
  }

  async putSmall(
    given: readonly SmallBlob[],
    { signal, asParts, copiesMin, ...others }: MissingOptions,
  ): Promise<(boolean | CairnError)[]> {
    refuseOtherOptions(others);
    const blobs = arrayArgument(given, 'blobs', (blob, name): NamedBlob => {
      if (isExactDigest(blob?.digest) && blob.bytes instanceof Uint8Array) return blob as NamedBlob;
      const bytes = bytesArgument(blob?.bytes, `${name}.bytes`);
      const { hash, size = bytes.length } = blobArgument(blob.digest, `${name}.digest`);
      return { digest: toDigest(hash, size), bytes };
    });
    const wasClosed = this.pending.begin();
    const outcomes: (boolean | CairnError)[] = [];
    for (let start = 0; start < blobs.length;) {
      let end = start;
      for (let bytes = 0; end < blobs.length && end - start < protocolLimits.batchItemsCountMax; end++) {
        bytes += blobs[end]!.bytes.length;
        if (bytes > clientLimits.batchWriteBytesMax) break;
      }
      const batch = blobs.slice(start, end);
      const pack = asParts ? asCollectable(packBlobs(batch)) : packBlobs(batch);
      const written = await batchWrite(this.connection.call, pack, { signal, copiesMin }).catch((error: unknown) => {
        const failure = toCairnError(error);
        if (isBrokenConnection(failure) || wasClosed()) throw failure;
        return batch.map(() => failure);
      });
      outcomes.push(...written);
      start = end;
    }
    return outcomes;
  }

  async putMany<Item extends PutItem, Pack extends PutPack>(
    items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
    options: PutManyOptions<Item, Pack>,
  ): Promise<PutSummary> {
    checkOptionNames(options, {
      asParts: true,
      copiesMin: true,
      reopen: true,
      onOutcome: true,
      onPackOutcome: true,
      onPackEnd: true,
      onMissing: true,
      onSent: true,
      onReused: true,
      signal: true,
    });
    const { asParts, copiesMin } = options;
    const { deltas } = this.connection;
    const uploadDelta = async (digest: Digest, upload: DeltaUpload) =>
      (await deltas?.client())?.uploadBlob(digest, { ...upload, asParts, copiesMin });
    const calls: PutCalls = {
      missing: (digests, signal) =>
        asParts
          ? negotiate(this.connection.call, digests, { signal, asParts, copiesMin })
          : makeStandalone(this.connection, digests, { signal, copiesMin }),
      uploadDelta: deltas?.isEnabled ? uploadDelta : undefined,
      batchWrite: (pack, signal) =>
        batchWrite(this.connection.call, asParts ? asCollectable(pack) : pack, { signal, copiesMin }),
      upload: (digest, source, how) => this.connection.upload(digest, source, { ...how, asParts, copiesMin }),
      concurrency: () => this.connection.concurrency(),
    };
    return this.pending.run(options.signal, (signal) => putMany(calls, items, { ...options, signal }));
  }
}
