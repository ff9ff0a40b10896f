// The blob and tree client, for Node and browsers. Methods may be called concurrently, share the client's connections
// and accept an AbortSignal. They reject with a `CairnError` (`unavailable` if the server is unreachable) or with the
// error thrown by the caller's source.

import type { Transport } from '@connectrpc/connect';
import { interruptible, throwIfCanceled } from '../base/async/interruptible.js';
import type { BlobSource, BlobStat, NamedBlob, WriteResult } from '../base/blob-store.js';
import { type Bytes, concatBytes, slicesOf } from '../base/bytes.js';
import { type BlobHash, type Digest, digestKey, formatHash, isHashText, toDigest } from '../base/digest.js';
import { withFlag2 } from '../base/envelope.js';
import { CairnError, errorCode } from '../base/errors.js';
import { checkExpected, type ExpectedBlob } from '../base/expected-blob.js';
import { limits } from '../base/limits.js';
import { type ByteRange, resolveRange } from '../base/range.js';
import type { HashEngine } from '../lib/blake3/hash-engine.js';
import {
  arrayArgument,
  blobArgument,
  type DigestInput,
  type HashInput,
  hashArgument,
  isExactDigest,
} from './arguments.js';
import { batchRead, batchWrite } from './blobs/batch.js';
import { asCollectable, packBlobs } from './blobs/blob-pack.js';
import { download } from './blobs/download.js';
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
import type { StoredTree } from './blobs/stored-tree.js';
import { type BytesInput, bytesArgument, type ContentInput, sourceArgument } from './content-argument.js';
import { PendingCalls } from './pending-calls.js';
import type { NamedTreeClient, ResolvedTree } from './services/named-tree-client.js';
import type { Services } from './services/services.js';
import type { BlobConnection } from './transport/blob-connection.js';
import { called } from './transport/called.js';
import { type BaseInput, baseArgument, type DeltaUpload, type ReuseOptions } from './transport/delta-calls.js';
import { isBrokenConnection, sourceError, toCairnError } from './transport/error-codes.js';
import { decodeTreeCheck, encodeBytes } from './transport/message.js';
import type { CallOptions, RangeOptions, ReadOptions } from './transport/read-options.js';
import { decodeDigest, inRunsOf } from './transport/wire.js';

export interface DeleteOptions extends CallOptions {
  /** Also deletes referenced blobs. The files and trees that reference them become unreadable. */
  readonly force?: boolean | undefined;
  /** Deletes only collectable blobs, and skips standalone ones. */
  readonly partsOnly?: boolean | undefined;
}

export interface StatOptions extends CallOptions {
  /** Reports collectable blobs as absent. */
  readonly withoutParts?: boolean | undefined;
  /** Reports collectable blobs as present, and adds them to the caller's hold (`RetentionClient.holdParts`). */
  readonly asParts?: boolean | undefined;
  /** For calls between nodes: a client depends on the result, so blobs that are being deleted count as absent. */
  readonly reliedOn?: boolean | undefined;
  /** For calls between nodes: reports the chunks that the server has cut from blobs as absent. */
  readonly withoutChunks?: boolean | undefined;
  /** For calls between nodes: a cache records a use of the blobs, but grants no lease. */
  readonly asUse?: boolean | undefined;
  /** For a tier's calls: a cache grants leases only within the budget of read-only callers. */
  readonly asReader?: boolean | undefined;
}

export interface ListAfterOptions extends CallOptions {
  /** Starts the listing after this hash. */
  readonly after?: HashInput | undefined;
  /** The size of the first page, for callers that need only a few digests. Later pages have the maximum size. */
  readonly firstCount?: number | undefined;
  /** Lists only collectable blobs. */
  readonly partsOnly?: boolean | undefined;
}

export interface PutOptions extends CallOptions, ReuseOptions {
  /** Stored content that resembles this one. Node then sends only the differences, unless the source is a stream. */
  readonly like?: BaseInput | undefined;
  /** The expected digest. If it includes the size, a stream is uploaded without being buffered in memory. */
  readonly expect?: HashInput | ExpectedBlob | undefined;
  readonly onSent?: ((bytes: number) => void) | undefined;
  /** Stores a collectable blob, which is garbage-collected once nothing references it. */
  readonly asPart?: boolean | undefined;
  /** The minimum number of replicas to wait for. See `UploadOptions.copiesMin`. */
  readonly copiesMin?: number | undefined;
}

export type PutResult = Pick<WriteResult, 'digest' | 'existed'>;

export interface StoredStat extends BlobStat {
  /** The blob was verified at or after this time (Unix milliseconds). Undefined if it has not been scrubbed yet. */
  readonly checkedSince: number | undefined;
}

export interface LocatedStat extends StoredStat {
  /** The blob's file on the server. Set only if the blob has its own file and the caller is on the same machine. */
  readonly localPath: string | undefined;
}

export interface TreeCheck {
  /** True if the server has every node and file of the tree. */
  readonly complete: boolean;
  /** A sample of the missing blobs. The descendants of a missing node cannot be checked. */
  readonly missing: readonly Digest[];
}

export interface BlobClientDeps {
  readonly connection: BlobConnection;
  readonly hashEngine: HashEngine;
}

export class BlobClient {
  protected readonly pending = new PendingCalls();
  readonly #connection: BlobConnection;
  readonly #hashEngine: HashEngine;
  #services: Promise<Services> | undefined;
  #verifiedRange: Promise<typeof import('./blobs/proven-range.js')> | undefined;

  constructor({ connection, hashEngine }: BlobClientDeps) {
    this.#connection = connection;
    this.#hashEngine = hashEngine;
  }

  /** The generated RPC clients, loaded on first use. */
  protected services(): Promise<Services> {
    this.#services ??= Promise.all([import('./services/services.js'), this.generated()]).then(
      ([{ createServices }, transport]) => createServices(transport),
    );
    return this.#services;
  }

  protected get serverUrl(): string {
    return this.#connection.url ?? '';
  }

  protected async generated(): Promise<Transport> {
    const { transportOver } = await import('./grpc/connect-transport.js');
    return transportOver(this.#connection);
  }

  async #blobs(): Promise<Services['blobs']> {
    return (await this.services()).blobs;
  }

  /** Returns the digests that the server is missing, in order. A blob with a different size counts as missing. */
  async missing<Input extends HashInput>(digests: readonly Input[], options: MissingOptions = {}): Promise<Input[]> {
    const { call } = this.#connection;
    if (Array.isArray(digests) && digests.every(isExactDigest))
      return (await negotiate(call, digests, options)) as Input[];
    const sized = await this.#withSizes(digests, options.signal);
    const known = sized.filter((digest) => digest !== undefined);
    const missing = new Set((await negotiate(call, known, options)).map(digestKey));
    return digests.filter((_, i) => sized[i] === undefined || missing.has(digestKey(sized[i])));
  }

  /** Looks up the sizes that the caller omitted. An entry is undefined if that lookup finds no blob. */
  async #withSizes(digests: readonly HashInput[], signal: AbortSignal | undefined): Promise<(Digest | undefined)[]> {
    const blobs = arrayArgument(digests, 'digests', blobArgument);
    const bare = blobs.filter(({ size }) => size === undefined).map(({ hash }) => hash);
    const stats = (await this.statAll(bare, false, { signal })).values();
    return blobs.map(({ hash, size = stats.next().value?.size }) =>
      size === undefined ? undefined : toDigest(hash, size),
    );
  }

  /**
   * Stores bytes, a string (as UTF-8), a stream of either, or a `Blob`, which is read incrementally. Throws
   * `digest_mismatch` if the content differs from `expect`, `too_large` if a stream of unknown size exceeds 64 MiB.
   */
  async put(source: ContentInput, { expect, ...options }: PutOptions = {}): Promise<PutResult> {
    const content = source instanceof Blob ? source : sourceArgument(source, 'source');
    const expected = expect === undefined ? undefined : blobArgument(expect, 'expect');
    // Small in-memory bytes wait only on the connection, which cancels its own calls when it is closed.
    const isSmall = content instanceof Uint8Array && content.length <= limits.batchedBlobBytesMax;
    if (isSmall) return this.#hashAndPut(content, expected, options);
    return this.pending.run(options.signal, (signal) => this.#hashAndPut(content, expected, { ...options, signal }));
  }

  async #hashAndPut(
    source: BlobSource | Blob,
    expect: ExpectedBlob | undefined,
    options: Omit<PutOptions, 'expect'>,
  ): Promise<PutResult> {
    if (source instanceof Blob && source.size <= limits.batchedBlobBytesMax) {
      return this.#hashAndPut(new Uint8Array(await source.arrayBuffer()), expect, options);
    }
    if (expect?.size !== undefined) return this.#put(source, toDigest(expect.hash, expect.size), options);
    const { signal } = options;
    const isRereadable = source instanceof Blob || source instanceof Uint8Array;
    const whole = isRereadable ? source : await collect(interruptible(source, signal), limits.unnamedSourceBytesMax);
    const digest =
      whole instanceof Blob
        ? await this.#digestOfFile(whole, signal)
        : toDigest(this.#hashEngine.hash(whole), whole.length);
    checkExpected(expect, digest);
    return this.#put(whole, digest, options);
  }

  async #digestOfFile(file: Blob, signal: AbortSignal | undefined): Promise<Digest> {
    const hasher = this.#hashEngine.createHasher();
    try {
      for await (const piece of slicesOf(file)) {
        throwIfCanceled(signal);
        hasher.update(piece);
      }
    } catch (error) {
      hasher.discard();
      throw sourceError(error);
    }
    return hasher.digest();
  }

  async #put(source: BlobSource | Blob, digest: Digest, options: Omit<PutOptions, 'expect'>): Promise<PutResult> {
    const { asPart, like, onReused, ...how } = options;
    if (!(source instanceof Uint8Array) || source.length > limits.batchedBlobBytesMax) {
      const existed = await this.#putWithoutUpload(source, digest, options);
      return {
        digest,
        existed: existed ?? (await this.#connection.upload(digest, source, { ...how, asParts: asPart })),
      };
    }
    const { signal, onSent, copiesMin } = how;
    const pack = packBlobs([{ digest, bytes: source }]);
    const wanted = asPart ? asCollectable(pack) : pack;
    const [outcome] = await batchWrite(this.#connection.call, wanted, { signal, copiesMin });
    if (outcome instanceof CairnError) throw outcome;
    onSent?.(source.length);
    return { digest, existed: outcome! };
  }

  /** Stores a blob by promotion or as a delta. Resolves to whether it existed, or to undefined if it must be uploaded. */
  async #putWithoutUpload(
    source: BlobSource | Blob,
    digest: Digest,
    { asPart, like, copiesMin, signal, ...how }: Omit<PutOptions, 'expect'>,
  ): Promise<boolean | undefined> {
    const bases = like === undefined ? [] : [baseArgument(like)];
    const { deltas } = this.#connection;
    if (deltas === undefined) return undefined;
    const isStream = !(source instanceof Uint8Array || source instanceof Blob);
    const hasBase = bases.length > 0 && deltas.isEnabled && !isStream;
    if (!asPart && (hasBase || digest.size >= limits.promotedPutBytesMin)) {
      // An upload needs no permission to read.
      const missing = await makeStandalone(this.#connection, [digest], { copiesMin, signal }).catch(
        (error: unknown) => {
          if (errorCode(error) !== 'permission_denied') throw error;
        },
      );
      // A stream is left to the upload, which closes it and which the server now ends immediately.
      if (missing?.length === 0) return isStream ? undefined : true;
    }
    if (!hasBase) return undefined;
    const open = () => sourceArgument(source, 'source');
    return (await deltas.client()).uploadBlob(digest, { ...how, bases, open, asParts: asPart, copiesMin, signal });
  }

  /**
   * Stores in-memory blobs of at most `batchedBlobBytesMax` each, in batches. Returns, in order, whether each already
   * existed or why it was not stored. Throws `unavailable` or `timeout` if the server does not respond.
   */
  async putSmall(
    given: readonly { readonly digest: HashInput; readonly bytes: BytesInput }[],
    { signal, asParts, copiesMin }: MissingOptions = {},
  ): Promise<(boolean | CairnError)[]> {
    const blobs = arrayArgument(given, 'blobs', (blob, name): NamedBlob => {
      if (isExactDigest(blob?.digest) && blob.bytes instanceof Uint8Array) return blob as NamedBlob;
      const bytes = bytesArgument(blob?.bytes, `${name}.bytes`);
      const { hash, size = bytes.length } = blobArgument(blob.digest, `${name}.digest`);
      return { digest: toDigest(hash, size), bytes };
    });
    const wasClosed = this.pending.begin();
    const outcomes: (boolean | CairnError)[] = [];
    for (let start = 0; start < blobs.length; ) {
      let end = start;
      for (let bytes = 0; end < blobs.length && end - start < limits.batchItemsCountMax; end++) {
        bytes += blobs[end]!.bytes.length;
        if (bytes > limits.batchWriteBytesMax) break;
      }
      const batch = blobs.slice(start, end);
      const pack = asParts ? asCollectable(packBlobs(batch)) : packBlobs(batch);
      const written = await batchWrite(this.#connection.call, pack, { signal, copiesMin }).catch((error: unknown) => {
        const failure = toCairnError(error);
        if (isBrokenConnection(failure) || wasClosed()) throw failure;
        return batch.map(() => failure);
      });
      outcomes.push(...written);
      start = end;
    }
    return outcomes;
  }

  /**
   * Stores many blobs, uploading only those of which the server has no copy. Rejects on errors that affect all blobs
   * (`unavailable`, `no_space`, …). The failure of a single blob is reported to `onOutcome` and counted.
   */
  putMany<Item extends PutItem, Pack extends PutPack = never>(
    items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
    options?: PutManyOptions<Item, Pack>,
  ): Promise<PutSummary>;
  /** For digests given as text. `onOutcome` receives a copy of the item with the parsed digest. */
  putMany<Item extends Omit<PutItem, 'digest'> & { readonly digest: DigestInput }>(
    items: Iterable<Item> | AsyncIterable<Item>,
    options?: PutManyOptions<Omit<Item, 'digest'> & PutItem>,
  ): Promise<PutSummary>;
  putMany<Item extends PutItem, Pack extends PutPack>(
    items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
    options: PutManyOptions<Item, Pack> = {},
  ): Promise<PutSummary> {
    const { asParts, copiesMin } = options;
    const { deltas } = this.#connection;
    const uploadDelta = async (digest: Digest, upload: DeltaUpload) =>
      (await deltas?.client())?.uploadBlob(digest, { ...upload, asParts, copiesMin });
    const calls: PutCalls = {
      missing: (digests, signal) =>
        asParts
          ? negotiate(this.#connection.call, digests, { signal, asParts, copiesMin })
          : makeStandalone(this.#connection, digests, { signal, copiesMin }),
      uploadDelta: deltas?.isEnabled ? uploadDelta : undefined,
      batchWrite: (pack, signal) =>
        batchWrite(this.#connection.call, asParts ? asCollectable(pack) : pack, { signal, copiesMin }),
      upload: (digest, source, how) => this.#connection.upload(digest, source, { ...how, asParts, copiesMin }),
      concurrency: () => this.#connection.concurrency(),
    };
    return this.pending.run(options.signal, (signal) => putMany(calls, items, { ...options, signal }));
  }

  /**
   * Streams a blob or a range of it, resuming if the connection breaks. Throws `not_found` if the blob does not exist,
   * `out_of_range` if the range is outside it, and `corrupt` if the content does not match the digest.
   *
   * A whole blob is verified before its last piece is yielded; for a range, only the length is checked. With `verify`,
   * every piece is verified before it is yielded, for ranges too.
   */
  async *get(blob: HashInput, { verify, ...options }: ReadOptions = {}): AsyncGenerator<Bytes> {
    const { signal } = options;
    const { digest, range } = await this.resolve(blob, options);
    const { read, readSlice } = this.#connection;
    if (verify) yield* (await this.#proofs()).verifiedRange(readSlice, digest, range, signal) as AsyncGenerator<Bytes>;
    else yield* download(read, this.#hashEngine, digest, range, signal) as AsyncGenerator<Bytes>;
  }

  /** Like `get`, but returns the content in one buffer. */
  bytes(blob: HashInput, options?: ReadOptions): Promise<Bytes> {
    return collect(this.get(blob, options), Number.POSITIVE_INFINITY);
  }

  /**
   * Streams a range as a slice: the bytes plus a proof that a third party can verify against the digest. Every piece is
   * checked. Fails like `get`, but does not resume if the connection breaks.
   */
  async *slice(blob: HashInput, options: RangeOptions = {}): AsyncGenerator<Bytes> {
    const { digest, range } = await this.resolve(blob, options);
    const { checkedSlice } = await this.#proofs();
    yield* checkedSlice(this.#connection.readSlice, digest, range, options.signal) as AsyncGenerator<Bytes>;
  }

  /**
   * Streams a file or a range of it, given its manifest digest (see `FileClient.info`). All bytes are verified. Throws
   * `invalid_argument` if the blob is not a manifest, and otherwise fails like `get`.
   */
  async *getFile(manifest: HashInput, options: RangeOptions = {}): AsyncGenerator<Bytes> {
    const { manifestFile } = await import('./blobs/manifest-file.js');
    yield* manifestFile(this, hashArgument(manifest, 'manifest'), options) as AsyncGenerator<Bytes>;
  }

  /** Loads the module on first use and caches it, because every dynamic `import` is slow. */
  #proofs(): Promise<typeof import('./blobs/proven-range.js')> {
    this.#verifiedRange ??= import('./blobs/proven-range.js');
    return this.#verifiedRange;
  }

  protected async resolve(
    blob: HashInput,
    { start = 0, length, signal }: RangeOptions,
  ): Promise<{ readonly digest: Digest; readonly range: ByteRange }> {
    const { hash, size } = blobArgument(blob, 'digest');
    const digest = size === undefined ? await this.digestOf(hash, { signal }) : toDigest(hash, size);
    return { digest, range: resolveRange(digest.size, start, length) };
  }

  /** Returns a blob's digest (hash and size). Throws `not_found` if the blob does not exist. */
  async digestOf(blob: HashInput, { signal }: CallOptions = {}): Promise<Digest> {
    const hash = hashArgument(blob, 'hash');
    const [found] = await this.#statOnce([hash], false, { signal });
    if (found === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
    return decodeDigest({ blake3: hash, sizeBytes: BigInt(found.size) });
  }

  /** Reads small blobs in batches. Returns each blob's verified bytes in order, or undefined if it does not exist. */
  async readBatch(blobs: readonly HashInput[], { signal }: CallOptions = {}): Promise<(Bytes | undefined)[]> {
    const digests = await this.#withSizes(blobs, signal);
    const small = digests
      .filter((digest) => digest !== undefined)
      .filter(({ size }) => size <= limits.batchReadBytesMax);
    const read = (await batchRead(await this.#blobs(), this.#hashEngine, small, signal)).values();
    const all: (Bytes | undefined)[] = [];
    for (const digest of digests) {
      if (digest === undefined) all.push(undefined);
      else if (digest.size <= limits.batchReadBytesMax) all.push(read.next().value as Bytes | undefined);
      else all.push(await this.#readLarge(digest, signal));
    }
    return all;
  }

  async #readLarge(digest: Digest, signal: AbortSignal | undefined): Promise<Bytes | undefined> {
    try {
      return await collect(this.get(digest, { signal }), digest.size);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'not_found') return undefined;
      throw error;
    }
  }

  /** Returns each blob's size in order, or undefined if it does not exist. */
  stat(hashes: readonly HashInput[], options: StatOptions = {}): Promise<(StoredStat | undefined)[]> {
    return this.statAll(hashes, false, options);
  }

  protected async statAll(
    hashes: readonly HashInput[],
    withLocalPath: boolean,
    options: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    const all: (LocatedStat | undefined)[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), limits.batchItemsCountMax)) {
      all.push(...(await this.#statOnce(run, withLocalPath, options)));
    }
    return all;
  }

  async #statOnce(
    hashes: readonly BlobHash[],
    withLocalPath: boolean,
    {
      signal,
      withoutParts = false,
      asParts = false,
      reliedOn = false,
      withoutChunks = false,
      asUse = false,
      asReader = false,
    }: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    const blobs = await this.#blobs();
    const request = {
      hashes: [...hashes],
      withLocalPath,
      withoutParts,
      asParts,
      reliedOn,
      withoutChunks,
      asUse,
      asReader,
    };
    const { items } = await called(blobs.stat(request, signal && { signal }), signal);
    return hashes.map((_, i) => {
      const item = items[i];
      if (item?.sizeBytes === undefined) return undefined;
      const { sizeBytes, localPath, checkedSinceMs } = item;
      const checkedSince = checkedSinceMs === undefined ? undefined : Number(checkedSinceMs);
      return {
        size: Number(sizeBytes),
        localPath,
        checkedSince,
        ...(item.isUnleased && { isUnleased: true as const }),
      };
    });
  }

  /** Lists blobs in hash order. The listing is not a snapshot: concurrent changes may or may not appear. */
  async *list({ signal, after: last, firstCount, partsOnly = false }: ListAfterOptions = {}): AsyncGenerator<Digest> {
    const after = last === undefined ? undefined : hashArgument(last, 'after');
    const blobs = await this.#blobs();
    let pageToken = '';
    let pageSize = Math.min(firstCount ?? limits.listPageCountMax, limits.listPageCountMax);
    do {
      const request = { pageSize, pageToken, partsOnly, ...(after && { after }) };
      const { digests, nextPageToken } = await called(blobs.list(request, signal && { signal }), signal);
      for (const digest of digests) {
        // Servers of version 0.1.0 ignore `after` and begin at the first blob.
        if (after === undefined || isAfter(digest.blake3, after)) yield decodeDigest(digest);
      }
      pageToken = nextPageToken;
      pageSize = limits.listPageCountMax;
    } while (pageToken !== '');
  }

  /**
   * Returns the approximate number and total size of blobs. `bytes` is undefined for 0.1.0 servers. `storedBytes` is what
   * the blobs take after compression and chunk sharing, if that differs.
   */
  async usage({ signal }: CallOptions = {}): Promise<{
    readonly blobs: number;
    readonly bytes: number | undefined;
    readonly storedBytes?: number;
  }> {
    const blobs = await this.#blobs();
    const { totalCount, totalBytes, storedBytes } = await called(
      blobs.list({ pageSize: 1 }, signal && { signal }),
      signal,
    );
    return {
      ...{ blobs: Number(totalCount), bytes: totalBytes === undefined ? undefined : Number(totalBytes) },
      ...(storedBytes !== undefined && { storedBytes: Number(storedBytes) }),
    };
  }

  /**
   * Deletes blobs and returns, in order, whether each existed. Unless `force` is set, throws `failed_precondition` if a
   * file version, upload, named tree or pin references one of them.
   */
  async delete(
    hashes: readonly HashInput[],
    { signal, force = false, partsOnly = false }: DeleteOptions = {},
  ): Promise<boolean[]> {
    const blobs = await this.#blobs();
    const all: boolean[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), limits.batchItemsCountMax)) {
      all.push(
        ...(await called(blobs.delete({ hashes: [...run], force, partsOnly }, signal && { signal }), signal)).deleted,
      );
    }
    return all;
  }

  /** A dry run of `delete` without `force`: returns whether each blob exists, and fails where `delete` would. */
  async checkDelete(hashes: readonly HashInput[], { signal }: CallOptions = {}): Promise<boolean[]> {
    const blobs = await this.#blobs();
    const all: boolean[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), limits.batchItemsCountMax)) {
      all.push(...(await called(blobs.checkDelete({ hashes: [...run] }, signal && { signal }), signal)).present);
    }
    return all;
  }

  /**
   * Checks whether the server has every blob of a tree. With `asParts`, collectable blobs count as present, but are not
   * held. Throws `not_found` if the root is missing.
   */
  async checkTree(root: HashInput, { signal, asParts }: MissingOptions = {}): Promise<TreeCheck> {
    const request = encodeBytes(hashArgument(root, 'root'));
    const envelope = asParts ? withFlag2(request) : request;
    const response = this.#connection.call('/cairn.v1.TreeService/CheckTree', envelope, signal);
    return decodeTreeCheck(await called(response, signal));
  }

  /** Returns the client for named trees. */
  async namedTrees(): Promise<NamedTreeClient> {
    const { NamedTreeClient } = await import('./services/named-tree-client.js');
    return new NamedTreeClient(await this.generated());
  }

  /**
   * Opens a tree by digest or by name: `docs`, `docs@3`, `docs@2026-01-05`. The name is resolved once, so all later
   * reads see the same version. Throws `not_found` if the tree does not exist.
   */
  async tree(reference: HashInput, { signal }: CallOptions = {}): Promise<StoredTree> {
    const { StoredTree } = await import('./blobs/stored-tree.js');
    const { tree, name } = await this.resolveTree(reference, signal);
    return StoredTree.open(this, tree, signal, name);
  }

  protected async resolveTree(reference: HashInput, signal: AbortSignal | undefined): Promise<ResolvedTree> {
    if (typeof reference !== 'string' || isHashText(reference)) return { tree: hashArgument(reference, 'reference') };
    return (await this.namedTrees()).find(reference, { signal });
  }

  /** Closes the connections. Pending calls reject with `canceled`. */
  close(): void {
    this.pending.close();
    this.#connection.close();
  }
}

function isAfter(hash: Uint8Array, other: Uint8Array): boolean {
  for (let i = 0; i < hash.length; i++) if (hash[i] !== other[i]) return hash[i]! > other[i]!;
  return false;
}

/** Concatenates a stream. Copies each piece with `new Uint8Array`, because `Buffer.slice` does not copy. */
async function collect(source: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Bytes> {
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of source) {
    length += piece.length;
    if (length > bytesMax)
      throw new CairnError('too_large', `a stream with an unknown digest exceeds ${bytesMax} bytes`);
    pieces.push(new Uint8Array(piece));
  }
  return concatBytes(pieces) as Bytes;
}
