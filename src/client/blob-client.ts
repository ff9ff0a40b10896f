// The client of blobs and trees, in Node and in browsers. All methods may be called
// concurrently, share one connection and take an AbortSignal. They fail with a `CairnError`,
// or with what the caller's own source threw; `unavailable` if the server cannot be reached.

import type { Transport } from '@connectrpc/connect';
import { interruptible, refuseWhenCanceled } from '../base/async/interruptible.js';
import type { BlobSource, BlobStat, NamedBlob, WriteResult } from '../base/blob-store.js';
import { concatBytes, slicesOf } from '../base/bytes.js';
import { type BlobHash, type Digest, digestKey, formatHash, isHashText, parseHash, toDigest } from '../base/digest.js';
import { withFlag2 } from '../base/envelope.js';
import { CairnError } from '../base/errors.js';
import { checkExpected, type ExpectedBlob } from '../base/expected-blob.js';
import { limits } from '../base/limits.js';
import { type ByteRange, resolveRange } from '../base/range.js';
import type { HashEngine } from '../lib/blake3/hash-engine.js';
import { arrayArgument, blobArgument, type HashInput, hashArgument, isExactDigest } from './arguments.js';
import { batchRead, batchWrite } from './blobs/batch.js';
import { packBlobs, packedParts } from './blobs/blob-pack.js';
import { download } from './blobs/download.js';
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
import type { NamedTreeClient } from './services/named-tree-client.js';
import type { Services } from './services/services.js';
import type { BlobConnection } from './transport/blob-connection.js';
import { called } from './transport/called.js';
import { isBrokenConnection, sourceError, toCairnError } from './transport/error-codes.js';
import { decodeTreeCheck, encodeBytes } from './transport/message.js';
import type { RangeOptions, ReadOptions } from './transport/read-options.js';
import { decodeDigest, inRunsOf } from './transport/wire.js';

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface DeleteOptions extends CallOptions {
  /** Also delete blobs that are needed. What needs them can then not be read any more. */
  readonly force?: boolean | undefined;
  /** Leaves blobs alone that are kept for their own sake. */
  readonly partsOnly?: boolean | undefined;
}

export interface StatOptions extends CallOptions {
  /** Parts count as absent. */
  readonly withoutParts?: boolean | undefined;
  /** Parts count, and are held for the caller. */
  readonly asParts?: boolean | undefined;
  /** Between nodes: a client of the asking one relies on the answer. */
  readonly reliedOn?: boolean | undefined;
}

export interface ListAfterOptions extends CallOptions {
  readonly after?: HashInput | undefined;
  /** How many digests the first answer brings, if only few are wanted; later answers bring as many as they can. */
  readonly firstCount?: number | undefined;
  readonly partsOnly?: boolean | undefined;
}

export interface PutOptions extends CallOptions {
  /** The digest, if it is known. A stream is then sent as it comes; otherwise it is first held in memory. */
  readonly expect?: HashInput | ExpectedBlob | undefined;
  readonly onSent?: ((bytes: number) => void) | undefined;
  /** Stores the blob as a part, which goes when nothing needs it. */
  readonly asPart?: boolean | undefined;
  /** As in `UploadOptions`. */
  readonly copiesMin?: number | undefined;
}

export type PutResult = Pick<WriteResult, 'digest' | 'existed'>;

export interface StoredStat extends BlobStat {
  /** The blob's bytes were right at this time or later, in Unix time; undefined if the server has not looked yet. */
  readonly checkedSince: number | undefined;
}

export interface LocatedStat extends StoredStat {
  /** The blob's own file on the server's disk, if it has one and the caller is on the same machine. */
  readonly localPath: string | undefined;
}

export interface TreeCheck {
  /** Whether every node and every file of the tree is there. */
  readonly complete: boolean;
  /** Some of what is missing. What lies below a missing node is not known. */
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
  #provenRange: Promise<typeof import('./blobs/proven-range.js')> | undefined;

  constructor({ connection, hashEngine }: BlobClientDeps) {
    this.#connection = connection;
    this.#hashEngine = hashEngine;
  }

  /** The generated clients, which are loaded when the first one is needed. */
  protected services(): Promise<Services> {
    this.#services ??= Promise.all([import('./services/services.js'), this.generated()]).then(
      ([{ createServices }, transport]) => createServices(transport),
    );
    return this.#services;
  }

  /** The transport of the generated clients. */
  protected async generated(): Promise<Transport> {
    const { transportOver } = await import('./grpc/connect-transport.js');
    return transportOver(this.#connection);
  }

  async #blobs(): Promise<Services['blobs']> {
    return (await this.services()).blobs;
  }

  /** Those of the digests that the server lacks, in order. A blob of another size counts as missing. */
  async missing<Input extends HashInput>(digests: readonly Input[], options: MissingOptions = {}): Promise<Input[]> {
    const { call } = this.#connection;
    if (Array.isArray(digests) && digests.every(isExactDigest))
      return (await negotiate(call, digests, options)) as Input[];
    const sized = await this.#withSizes(digests, options.signal);
    const known = sized.filter((digest) => digest !== undefined);
    const missing = new Set((await negotiate(call, known, options)).map(digestKey));
    return digests.filter((_, i) => sized[i] === undefined || missing.has(digestKey(sized[i])));
  }

  /** Looks up the sizes that the caller has not given; undefined where there is no such blob. */
  async #withSizes(digests: readonly HashInput[], signal: AbortSignal | undefined): Promise<(Digest | undefined)[]> {
    const blobs = arrayArgument(digests, 'digests', blobArgument);
    const bare = blobs.filter(({ size }) => size === undefined).map(({ hash }) => hash);
    const stats = (await this.statAll(bare, false, { signal })).values();
    return blobs.map(({ hash, size = stats.next().value?.size }) =>
      size === undefined ? undefined : toDigest(hash, size),
    );
  }

  /**
   * Stores one blob: bytes, text as UTF-8, a stream of either, or a file of a web page, which is not held in memory as a whole. Throws
   * `digest_mismatch` if the bytes are not what was expected, and `too_large` for a stream of unknown digest beyond
   * `unnamedSourceBytesMax`.
   */
  async put(source: ContentInput, { expect, ...options }: PutOptions = {}): Promise<PutResult> {
    const content = source instanceof Blob ? source : sourceArgument(source, 'source');
    const expected = expect === undefined ? undefined : blobArgument(expect, 'expect');
    // Bytes in memory wait only for the connection, which ends its own calls.
    if (content instanceof Uint8Array) return this.#hashAndPut(content, expected, options);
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
    const isAtHand = source instanceof Blob || source instanceof Uint8Array;
    const whole = isAtHand ? source : await collect(interruptible(source, signal), limits.unnamedSourceBytesMax);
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
        refuseWhenCanceled(signal);
        hasher.update(piece);
      }
    } catch (error) {
      hasher.discard();
      throw sourceError(error);
    }
    return hasher.digest();
  }

  async #put(source: BlobSource | Blob, digest: Digest, options: Omit<PutOptions, 'expect'>): Promise<PutResult> {
    const { asPart, ...how } = options;
    if (!(source instanceof Uint8Array) || source.length > limits.batchedBlobBytesMax) {
      return { digest, existed: await this.#connection.upload(digest, source, { ...how, asParts: asPart }) };
    }
    const { signal, onSent, copiesMin } = how;
    const pack = packBlobs([{ digest, bytes: source }]);
    const wanted = asPart ? packedParts(pack) : pack;
    const [outcome] = await batchWrite(this.#connection.call, wanted, { signal, copiesMin });
    if (outcome instanceof CairnError) throw outcome;
    onSent?.(source.length);
    return { digest, existed: outcome! };
  }

  /**
   * Stores small blobs that are in memory, as many in one call as fit. For each, in order: whether it was there before, or why it
   * was not stored. None may be larger than `batchedBlobBytesMax`. `unavailable` or `timeout` when the server does not answer.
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
      const some = blobs.slice(start, end);
      const pack = asParts ? packedParts(packBlobs(some)) : packBlobs(some);
      const written = await batchWrite(this.#connection.call, pack, { signal, copiesMin }).catch((error: unknown) => {
        const failure = toCairnError(error);
        if (isBrokenConnection(failure) || wasClosed()) throw failure;
        return some.map(() => failure);
      });
      outcomes.push(...written);
      start = end;
    }
    return outcomes;
  }

  /**
   * Stores many blobs, sending only what the server lacks. Rejects for errors that concern them all
   * (`unavailable`, `no_space`, …); a blob that fails alone is reported to `onOutcome` and counted.
   */
  putMany<Item extends PutItem, Pack extends PutPack = never>(
    items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
    options: PutManyOptions<Item, Pack> = {},
  ): Promise<PutSummary> {
    const { asParts, copiesMin } = options;
    const calls: PutCalls = {
      missing: (digests, signal) => negotiate(this.#connection.call, digests, { signal, asParts, copiesMin }),
      batchWrite: (pack, signal) =>
        batchWrite(this.#connection.call, asParts ? packedParts(pack) : pack, { signal, copiesMin }),
      upload: (digest, source, how) => this.#connection.upload(digest, source, { ...how, asParts, copiesMin }),
      concurrency: () => this.#connection.concurrency(),
    };
    return this.pending.run(options.signal, (signal) => putMany(calls, items, { ...options, signal }));
  }

  /**
   * The bytes of a blob or of a range of it; the download resumes if the connection breaks. Throws `not_found` if there
   * is no such blob, `out_of_range` if the range lies outside it, `corrupt` if a whole blob is not what its digest
   * says. The last piece of a whole blob comes only after that check; of a range only the length is checked. With `verify`
   * every piece is proven before it comes, and `corrupt` is thrown at the first that is not.
   */
  async *get(blob: HashInput, { verify, ...options }: ReadOptions = {}): AsyncGenerator<Uint8Array> {
    const { signal } = options;
    const { digest, range } = await this.#resolve(blob, options);
    const { read, readSlice } = this.#connection;
    if (verify) yield* (await this.#proofs()).provenRange(readSlice, digest, range, signal);
    else yield* download(read, this.#hashEngine, digest, range, signal);
  }

  /** What `get` brings, in one piece of memory. */
  bytes(blob: HashInput, options?: ReadOptions): Promise<Uint8Array> {
    return collect(this.get(blob, options), Number.POSITIVE_INFINITY);
  }

  /**
   * A range of a blob as a slice: with the proof that its bytes are the blob's, for others who know the digest.
   * Every piece has been checked. Fails as `get` does, but if the connection breaks, so does the slice.
   */
  async *slice(blob: HashInput, options: RangeOptions = {}): AsyncGenerator<Uint8Array> {
    const { digest, range } = await this.#resolve(blob, options);
    const { checkedSlice } = await this.#proofs();
    yield* checkedSlice(this.#connection.readSlice, digest, range, options.signal);
  }

  /**
   * The bytes of a file, or of a range of it, by the digest of its manifest, which `FileClient.info` tells.
   * All of them are proven. Throws `invalid_argument` if the blob is no manifest, and otherwise fails as `get` does.
   */
  async *getFile(manifest: HashInput, options: RangeOptions = {}): AsyncGenerator<Uint8Array> {
    const { manifestFile } = await import('./blobs/manifest-file.js');
    yield* manifestFile(this, hashArgument(manifest, 'manifest'), options);
  }

  /** Loaded when the first proof is needed, and remembered, since each `import` takes a while. */
  #proofs(): Promise<typeof import('./blobs/proven-range.js')> {
    this.#provenRange ??= import('./blobs/proven-range.js');
    return this.#provenRange;
  }

  async #resolve(
    blob: HashInput,
    { start = 0, length, signal }: RangeOptions,
  ): Promise<{ readonly digest: Digest; readonly range: ByteRange }> {
    const { hash, size } = blobArgument(blob, 'digest');
    const digest = size === undefined ? await this.digestOf(hash, { signal }) : toDigest(hash, size);
    return { digest, range: resolveRange(digest.size, start, length) };
  }

  /** The whole digest of a blob known by its hash. Throws `not_found` if there is none. */
  async digestOf(blob: HashInput, { signal }: CallOptions = {}): Promise<Digest> {
    const hash = hashArgument(blob, 'hash');
    const [found] = await this.#statOnce([hash], false, { signal });
    if (found === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
    return decodeDigest({ blake3: hash, sizeBytes: BigInt(found.size) });
  }

  /** For each digest, in order: the verified bytes, or undefined if there is no such blob. Meant for small blobs. */
  async readBatch(blobs: readonly HashInput[], { signal }: CallOptions = {}): Promise<(Uint8Array | undefined)[]> {
    const digests = await this.#withSizes(blobs, signal);
    const small = digests
      .filter((digest) => digest !== undefined)
      .filter(({ size }) => size <= limits.batchReadBytesMax);
    const read = (await batchRead(await this.#blobs(), this.#hashEngine, small, signal)).values();
    const all: (Uint8Array | undefined)[] = [];
    for (const digest of digests) {
      if (digest === undefined) all.push(undefined);
      else if (digest.size <= limits.batchReadBytesMax) all.push(read.next().value);
      else all.push(await this.#readLarge(digest, signal));
    }
    return all;
  }

  async #readLarge(digest: Digest, signal: AbortSignal | undefined): Promise<Uint8Array | undefined> {
    try {
      return await collect(this.get(digest, { signal }), digest.size);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'not_found') return undefined;
      throw error;
    }
  }

  /** For each hash, in order: the blob's size, or undefined if there is no such blob. */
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
    { signal, withoutParts = false, asParts = false, reliedOn = false }: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    const blobs = await this.#blobs();
    const request = { hashes: [...hashes], withLocalPath, withoutParts, asParts, reliedOn };
    const { items } = await called(blobs.stat(request, signal && { signal }), signal);
    return hashes.map((_, i) => {
      const item = items[i];
      if (item?.sizeBytes === undefined) return undefined;
      const { sizeBytes, localPath, checkedSinceMs } = item;
      const checkedSince = checkedSinceMs === undefined ? undefined : Number(checkedSinceMs);
      return { size: Number(sizeBytes), localPath, checkedSince };
    });
  }

  /** Every blob, in order of hash, or those after a hash. Changes made meanwhile may or may not be seen. */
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

  /** How many blobs there are, and the sum of their sizes, about; the sum is undefined if the server does not tell. */
  async usage({ signal }: CallOptions = {}): Promise<{ readonly blobs: number; readonly bytes: number | undefined }> {
    const blobs = await this.#blobs();
    const { totalCount, totalBytes } = await called(blobs.list({ pageSize: 1 }, signal && { signal }), signal);
    return { blobs: Number(totalCount), bytes: totalBytes === undefined ? undefined : Number(totalBytes) };
  }

  /**
   * For each hash, in order: whether the blob was there. Throws `failed_precondition` if a
   * version of a file, an upload, a named tree or a pin needs one of them, unless `force` is set.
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

  /** For each hash, in order: whether the blob is there. Fails as `delete` would without `force`, and deletes nothing. */
  async checkDelete(hashes: readonly HashInput[], { signal }: CallOptions = {}): Promise<boolean[]> {
    const blobs = await this.#blobs();
    const all: boolean[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), limits.batchItemsCountMax)) {
      all.push(...(await called(blobs.checkDelete({ hashes: [...run] }, signal && { signal }), signal)).present);
    }
    return all;
  }

  /** Whether the server has all of a tree. With `asParts`, parts count, but are not held. Throws `not_found` if it lacks the root. */
  async checkTree(root: HashInput, { signal, asParts }: MissingOptions = {}): Promise<TreeCheck> {
    const question = encodeBytes(hashArgument(root, 'root'));
    const envelope = asParts ? withFlag2(question) : question;
    const answer = this.#connection.call('/cairn.v1.TreeService/CheckTree', envelope, signal);
    return decodeTreeCheck(await called(answer, signal));
  }

  /** Trees that have names. */
  async namedTrees(): Promise<NamedTreeClient> {
    const { NamedTreeClient } = await import('./services/named-tree-client.js');
    return new NamedTreeClient(await this.generated());
  }

  /**
   * A tree by its digest, or by the name that the server knows it by: `docs`, `docs@3`, `docs@2026-01-05`. A name is
   * looked up once, so everything read afterwards belongs to one tree. Throws `not_found` if there is no such tree.
   */
  async tree(reference: HashInput, { signal }: CallOptions = {}): Promise<StoredTree> {
    const { StoredTree } = await import('./blobs/stored-tree.js');
    return StoredTree.open(this, await this.#rootOf(reference, signal), signal);
  }

  async #rootOf(reference: HashInput, signal: AbortSignal | undefined): Promise<BlobHash> {
    if (typeof reference !== 'string') return hashArgument(reference, 'reference');
    if (isHashText(reference)) return parseHash(reference);
    return (await (await this.namedTrees()).find(reference, { signal })).tree;
  }

  /** Ends the connection. Pending calls reject with `canceled`. */
  close(): void {
    this.pending.close();
    this.#connection.close();
  }
}

function isAfter(hash: Uint8Array, other: Uint8Array): boolean {
  for (let i = 0; i < hash.length; i++) if (hash[i] !== other[i]) return hash[i]! > other[i]!;
  return false;
}

/** Copies every piece, which `slice` of a Buffer would not do. */
async function collect(source: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of source) {
    length += piece.length;
    if (length > bytesMax)
      throw new CairnError('too_large', `a stream of unknown digest has more than ${bytesMax} bytes`);
    pieces.push(new Uint8Array(piece));
  }
  return concatBytes(pieces);
}
