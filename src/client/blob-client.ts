// The blob and tree client, for Node and browsers. Methods may be called concurrently, share the client's connections
// and accept an AbortSignal. They reject with a `CairnError` (`unavailable` if the server is unreachable) or with the
// error thrown by the caller's source.

import type { Transport } from '@connectrpc/connect';
import type { Bytes } from '../base/bytes.js';
import { type Digest, digestKey, isHashText, toDigest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { HeldContent } from '../base/held-content.js';
import { clientLimits } from '../base/limits/client.js';
import { tags, withFlag2 } from '../base/network/envelope.js';
import { type ByteRange, resolveRange } from '../base/range.js';
import type { HashEngine } from '../lib/blake3/hash-engine.js';
import {
  arrayArgument,
  blobArgument,
  checkRangeOptions,
  type DigestInput,
  type HashInput,
  hashArgument,
  isExactDigest,
  wrongType,
} from './arguments.js';
import {
  BlobInventory,
  type BlobUsage,
  type DeleteOptions,
  type ListAfterOptions,
  type LocatedStat,
  type StatOptions,
  type StoredStat,
} from './blob-inventory.js';
import { BlobWriter, type PutOptions, type PutResult, type SmallBlob } from './blob-writer.js';
import { batchRead } from './blobs/batch.js';
import { collect } from './blobs/collect.js';
import { download } from './blobs/download.js';
import { type MissingOptions, negotiate } from './blobs/negotiate.js';
import type { PutItem, PutManyOptions, PutPack, PutSummary } from './blobs/put-many.js';
import { ReadHold } from './blobs/read-hold.js';
import type { StoredTree } from './blobs/stored-tree.js';
import type { ContentInput } from './content-argument.js';
import { PendingCalls } from './pending-calls.js';
import type { NamedTreeClient, ResolvedTree } from './services/named-tree-client.js';
import type { Services } from './services/services.js';
import type { BlobConnection } from './transport/blob-connection.js';
import { called } from './transport/called.js';
import { decodeTreeCheck, encodeBytes, encodeDigests } from './transport/message.js';
import type { CallOptions, RangeOptions, ReadOptions } from './transport/read-options.js';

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
  protected readonly writer: BlobWriter;
  readonly #connection: BlobConnection;
  readonly #hashEngine: HashEngine;
  readonly #inventory: BlobInventory;
  #services: Promise<Services> | undefined;
  #verifiedRange: Promise<typeof import('./blobs/proven-range.js')> | undefined;

  constructor({ connection, hashEngine }: BlobClientDeps) {
    this.#connection = connection;
    this.#hashEngine = hashEngine;
    this.writer = new BlobWriter(connection, hashEngine, this.pending);
    this.#inventory = new BlobInventory(connection, () => this.#blobs());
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
   * `digest_mismatch` if the content differs from `expect`, and in browsers `too_large` if a stream of unknown size exceeds
   * 64 MiB.
   */
  put(source: ContentInput, options: PutOptions = {}): Promise<PutResult> {
    return this.writer.put(source, options);
  }

  /**
   * Stores in-memory blobs of at most `batchedBlobBytesMax` each, in batches. Returns, in order, whether each already
   * existed or why it was not stored. Throws `unavailable` or `timeout` if the server does not respond.
   */
  putSmall(blobs: readonly SmallBlob[], options: MissingOptions = {}): Promise<(boolean | CairnError)[]> {
    return this.writer.putSmall(blobs, options);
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
    return this.writer.putMany(items, options);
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
    checkRangeOptions(options);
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
    options: RangeOptions,
  ): Promise<{ readonly digest: Digest; readonly range: ByteRange }> {
    checkRangeOptions(options);
    const { start = 0, length, signal } = options;
    const { hash, size } = blobArgument(blob, 'digest');
    const digest = size === undefined ? await this.digestOf(hash, { signal }) : toDigest(hash, size);
    return { digest, range: resolveRange(digest.size, start, length) };
  }

  /** Returns a blob's digest (hash and size). Throws `not_found` if the blob does not exist. */
  digestOf(blob: HashInput, options: CallOptions = {}): Promise<Digest> {
    return this.#inventory.digestOf(blob, options);
  }

  /** Reads small blobs in batches. Returns each blob's verified bytes in order, or undefined if it does not exist. */
  async readBatch(blobs: readonly HashInput[], { signal }: CallOptions = {}): Promise<(Bytes | undefined)[]> {
    const digests = await this.#withSizes(blobs, signal);
    const small = digests
      .filter((digest) => digest !== undefined)
      .filter(({ size }) => size <= clientLimits.batchReadBytesMax);
    const read = (await batchRead(this.#connection.call, this.#hashEngine, small, signal)).values();
    const all: (Bytes | undefined)[] = [];
    for (const digest of digests) {
      if (digest === undefined) all.push(undefined);
      else if (digest.size <= clientLimits.batchReadBytesMax) all.push(read.next().value as Bytes | undefined);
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

  protected statAll(
    hashes: readonly HashInput[],
    withLocalPath: boolean,
    options: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    return this.#inventory.stat(hashes, withLocalPath, options);
  }

  /** Lists blobs in hash order. The listing is not a snapshot: concurrent changes may or may not appear. */
  list(options: ListAfterOptions = {}): AsyncGenerator<Digest> {
    return this.#inventory.list(options);
  }

  /**
   * Returns the approximate number and total size of blobs. `storedBytes` is what
   * the blobs take after compression and chunk sharing, if that differs.
   */
  usage(options: CallOptions = {}): Promise<BlobUsage> {
    return this.#inventory.usage(options);
  }

  /**
   * Deletes blobs and returns, in order, whether each existed. Unless `force` is set, throws `failed_precondition` if a
   * file version, upload, named tree or pin references one of them.
   */
  delete(hashes: readonly HashInput[], options: DeleteOptions = {}): Promise<boolean[]> {
    return this.#inventory.delete(hashes, options);
  }

  /** A dry run of `delete` without `force`: returns whether each blob exists, and fails where `delete` would. */
  checkDelete(hashes: readonly HashInput[], options: CallOptions = {}): Promise<boolean[]> {
    return this.#inventory.checkDelete(hashes, options);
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

  /** Returns a hold that has not begun. `checkout`, `getFile` and a tree's `read` take one by themselves. */
  readHold({ kind, hash }: Pick<HeldContent, 'kind'> & { readonly hash: HashInput }): ReadHold {
    if (!['tree', 'manifest', 'blob'].includes(kind)) throw wrongType('kind', "'tree', 'manifest' or 'blob'", kind);
    return new ReadHold(
      { call: this.#connection.call, pending: this.pending },
      { kind, hash: hashArgument(hash, 'hash') },
    );
  }

  /** Whether the server evicts blobs that no name references. */
  async isCache({ signal }: CallOptions = {}): Promise<boolean> {
    const response = this.#connection.call('/cairn.v1.RetentionService/ExtendLease', encodeDigests([]), signal);
    // Only a cache reports when a lease ends.
    return (await called(response, signal))[0] === tags.number2;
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
