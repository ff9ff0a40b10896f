// The client for RetentionService: pins, holds, leases, cache keys and garbage collection.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, type Digest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import {
  type MissCause,
  type MissCounts,
  type MissLimit,
  missCounts,
  missLimitKinds,
  toMissCause,
} from '../../base/names/miss-cause.js';
import { type Writer, writerProperty } from '../../base/names/writer.js';
import {
  type ExplainBlobResponse,
  type ExplainCacheKeyResponse_Limit,
  MeasureNamesResponse_Name_Kind as Kind,
  type MeasureNamespacesResponse_Namespace,
  type Pin as Message,
  PinnedKind,
  RetentionService,
} from '../../gen/cairn/v1/retention_service_pb.js';
import {
  arrayArgument,
  type DigestInput,
  digestArgument,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongArgument,
} from '../arguments.js';
import { called, streamed } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { decodeDigest, encodeDigest, inRunsOf } from '../transport/wire.js';
import { type HoldDeps, holdUntil } from './hold-until.js';
import { requireCurrentServer } from './require-current-server.js';

export interface CollectedBlobs {
  readonly blobs: number;
  readonly bytes: number;
  /** Only in the final result with `saveSpace`. */
  readonly space?: SavedSpace;
  /** Only in the final result with `erase`. */
  readonly erased?: true;
  /** With `erased`: describes what the server has left on purpose, if anything. */
  readonly remains?: readonly string[];
}

/** In a cluster, these are sums over the nodes, so every replica counts. */
export interface SavedSpace {
  /** What the call has saved by compression and chunk sharing. */
  readonly savedBytes: number;
  /** By how much `storedBytes` has fallen during the call. Absent with obstacles, if it has grown, and for a bucket. */
  readonly freedBytes?: number;
  /** The size of all blobs, and the space that they now take. */
  readonly logicalBytes: number;
  readonly storedBytes: number;
  /** The size of the blobs that stay plain without `forgetPaths`. */
  readonly keptPathBytes: number;
  /** Why work was left undone. */
  readonly obstacles: readonly string[];
  /** The number of nodes in the sums. */
  readonly nodeCount: number;
}

export interface CollectPartsOptions {
  /** After collecting, compresses and chunks all blobs, as far as the server's settings allow. */
  readonly saveSpace?: boolean | undefined;
  /** With `saveSpace`: also converts blobs whose paths were or may have been handed out. */
  readonly forgetPaths?: boolean | undefined;
  /** After collecting, erases deleted blobs from the disks of all nodes. The call fails if one may be left. */
  readonly erase?: boolean | undefined;
  /**
   * With `erase`: which of the standalone blobs that no key or name references to delete first. `removed` selects those of removed
   * cache keys and git-lfs objects. By default the call deletes none, and fails if one may be that of a removed key.
   */
  readonly deleteStandalone?: 'removed' | 'all' | 'none' | undefined;
  /** Trusts the current metadata even if it was replaced or rolled back since the store last saw it. */
  readonly trustMetadata?: boolean | undefined;
  /** Accepts that the server's log has lost records, which has suspended garbage collection. */
  readonly acceptLoss?: boolean | undefined;
  /** From now on, lets a cache evict unreferenced blobs that 0.2.0 stored under their SHA-256. */
  readonly evictUnclassified?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface HoldPartsOptions extends CallOptions, Pick<HoldDeps, 'onLost'> {
  /** Holds every collectable blob, not only those that the caller looks up or stores. */
  readonly all?: boolean | undefined;
}

export interface Lease {
  readonly missing: readonly Digest[];
  readonly keptUntil: number | undefined;
}

/** A named GC root. */
export interface Pin {
  readonly name: string;
  readonly hash: BlobHash;
  /** What the server detected: a plain blob, a tree with its files, or a file version. */
  readonly kind: 'blob' | 'tree' | 'file';
  /** In Unix milliseconds. */
  readonly addedAt: number;
}

export interface ListedKeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The storage used by a name: all versions of a file or tree, a stream, or all pins with that name. */
export interface NameUsage {
  readonly kind: 'file' | 'tree' | 'pin' | 'blocks' | 'stream' | 'lfs' | 'upload';
  readonly name: string;
  /** The total size of the distinct blobs reachable from this name. */
  readonly bytes: number;
  /** The total size of the blobs reachable from this name only. */
  readonly aloneBytes: number;
}

/** The cache keys of one build tool and project, such as `bazel/main`. */
export interface CacheNamespace {
  readonly name: string;
  /** The keys whose values exist. */
  readonly keys: number;
  /** The total size of the distinct values, and of the existing outputs that Bazel's results name. */
  readonly bytes: number;
  /** The share of `bytes` that no other namespace has. */
  readonly aloneBytes: number;
  /** The lookups on the responding server and its tiers since it started. Hits include those in the fallback. */
  readonly hits: number;
  readonly misses: number;
  readonly missCauses: MissCounts;
  /** The hits of other namespaces that this one has served as their fallback. */
  readonly fallbackHits: number;
  /** Set if the lookups are 0 only because they include those of keys that the caller may not read. */
  readonly hidesLookups?: true;
}

export interface CacheUsage {
  /** Largest first. Includes those that have lookups, but no keys. */
  readonly namespaces: readonly CacheNamespace[];
  /** The total size of the distinct blobs of all namespaces. */
  readonly totalBytes: number;
  /** The server's size limit. Undefined unless it is a cache. */
  readonly limitBytes: number | undefined;
  /** With `measureKeyless`: the size of the blobs of a cache that no key or name references. Absent if there are none. */
  readonly keylessBytes?: number;
}

interface NamespacesOptions extends CallOptions {
  /** Splits each namespace of the `http` gateway into the innermost ones that have settings. */
  readonly splitInner?: boolean | undefined;
  /** Also measures `keylessBytes`, for which the server lists all blobs. */
  readonly measureKeyless?: boolean | undefined;
}

interface ClearNamespaceOptions extends CallOptions {
  /** Deletes only the keys that were written before this time, in Unix milliseconds, such as a result of `cacheKeyTime`. */
  readonly before?: number | undefined;
}

interface DeleteCacheKeyOptions extends CallOptions {
  /** Also takes the key as Bazel, ccache, sccache or Go prints it. */
  readonly anySpelling?: boolean | undefined;
}

/** What a lookup of a key would find. Times are in Unix milliseconds, and undefined if they are unknown or do not apply. */
export interface CacheKeyState {
  readonly namespace: string;
  readonly key: string;
  /** Undefined for a hit. */
  readonly missCause: MissCause | undefined;
  /** For a hit: the size of the value, and of the outputs that it names. */
  readonly bytes: number | undefined;
  readonly writtenAt: number | undefined;
  /** The last use of the value, through any key. */
  readonly usedAt: number | undefined;
  readonly removedAt: number | undefined;
  /** When the server refused the key's last upload. The cause is then `quota` or `refused`. */
  readonly refusedAt?: number;
  /** The setting to raise. Absent if it is unknown, or if the caller may not see it. */
  readonly limit?: MissLimit;
  readonly writer?: Writer;
}

export interface CacheKey {
  readonly key: string;
  readonly value: Digest;
  /** In Unix milliseconds. */
  readonly writtenAt: number;
  /** Absent if none was recorded. */
  readonly writer?: Writer;
}

export class RetentionClient {
  readonly #service: Client<typeof RetentionService>;

  /** The caller closes the connection. */
  constructor(private readonly transport: Transport) {
    this.#service = createClient(RetentionService, transport);
  }

  /**
   * Starts a hold: a temporary GC pin for data that is about to be named or pinned. Blobs looked up or stored with
   * `asParts` from now on are not collected until the returned function is called or the connection breaks.
   */
  async holdParts({ signal, all = false, onLost }: HoldPartsOptions = {}): Promise<() => void> {
    const ended = new AbortController();
    const end = AbortSignal.any(signal === undefined ? [ended.signal] : [ended.signal, signal]);
    await called(holdUntil(this.#service.holdParts({ all }, { signal: end }), { signal: end, onLost }));
    return () => ended.abort();
  }

  /**
   * Extends the leases of blobs in a cache. Returns the missing digests, and the time until which the others are kept
   * (Unix milliseconds). The time is undefined if they are kept until deleted.
   */
  async extendLease(digests: readonly DigestInput[], { signal }: CallOptions = {}): Promise<Lease> {
    const missing: Digest[] = [];
    let keptUntil: number | undefined;
    for (const run of inRunsOf(arrayArgument(digests, 'digests', digestArgument), clientLimits.negotiateCountMax)) {
      const request = { digests: run.map(encodeDigest) };
      const response = await called(this.#service.extendLease(request, signal && { signal }));
      for (const digest of response.missing) missing.push(decodeDigest(digest));
      keptUntil = Math.min(keptUntil ?? Number.POSITIVE_INFINITY, Number(response.keptUntilMs)) || undefined;
    }
    return { missing, keptUntil };
  }

  /**
   * Runs garbage collection, which deletes all unreferenced collectable blobs. Yields running totals, ending with the
   * final one. Throws `failed_precondition` if the server cannot determine which blobs are referenced.
   */
  async *collect({
    trustMetadata = false,
    acceptLoss = false,
    evictUnclassified = false,
    saveSpace = false,
    forgetPaths = false,
    erase = false,
    deleteStandalone,
    signal,
    ...others
  }: CollectPartsOptions = {}): AsyncGenerator<CollectedBlobs> {
    refuseOtherOptions(others);
    if (erase || deleteStandalone !== undefined) await requireCurrentServer(this.transport, signal);
    const collecting = streamed(
      (options) =>
        this.#service.collectParts(
          {
            trustMetadata,
            acceptLoss,
            evictUnclassified,
            saveSpace,
            forgetPaths,
            erase,
            deleteStandalone: deleteStandalone ?? '',
          },
          options,
        ),
      signal,
    );
    for await (const { blobCount, blobBytes, space, done, erased, remains, standaloneChecked } of collecting) {
      // The caller reports an erasure, so only the server's own word counts.
      if (erase && done && !(erased && standaloneChecked))
        throw new CairnError('unimplemented', 'the server has not confirmed the erasure, so data may be left');
      const saved = space && {
        savedBytes: Number(space.savedBytes),
        logicalBytes: Number(space.logicalBytes),
        storedBytes: Number(space.storedBytes),
        keptPathBytes: Number(space.keptPathBytes),
        obstacles: space.obstacles,
        nodeCount: space.nodeCount,
        ...(space.freedBytes !== undefined && { freedBytes: Number(space.freedBytes) }),
      };
      yield {
        blobs: Number(blobCount),
        bytes: Number(blobBytes),
        ...(saved && { space: saved }),
        ...(erased && { erased }),
        ...(remains.length > 0 && { remains }),
      };
    }
  }

  /** Explains why a blob is retained. `all` also asks for `references`, for which the server walks all names and keys. */
  async explain(
    hash: HashInput,
    { signal, all = false }: CallOptions & { readonly all?: boolean | undefined } = {},
  ): Promise<ExplainBlobResponse> {
    const request = { hash: hashArgument(hash, 'hash'), all };
    if (all) await requireCurrentServer(this.transport, signal);
    return called(this.#service.explainBlob(request, signal && { signal }));
  }

  /**
   * Yields the storage used by each name, largest first, and returns the total size of all blobs reachable from any
   * name. The server scans all names before the first result.
   */
  async *usage({ signal }: CallOptions = {}): AsyncGenerator<NameUsage, number> {
    let total = 0;
    const measured = streamed((options) => this.#service.measureNames({}, options), signal);
    for await (const { names, totalBytes } of measured) {
      for (const { kind, isUpload, name, blobBytes, aloneBytes } of names) {
        yield {
          kind: isUpload ? 'upload' : nameKinds[kind],
          name,
          bytes: Number(blobBytes),
          aloneBytes: Number(aloneBytes),
        };
      }
      total = Number(totalBytes);
    }
    return total;
  }

  /** Measures the namespaces of cache keys, for which the server scans all keys. */
  async namespaces({
    signal,
    splitInner = false,
    measureKeyless = false,
  }: NamespacesOptions = {}): Promise<CacheUsage> {
    const request = { splitInner, measureKeyless };
    const namespaces: CacheNamespace[] = [];
    let [totalBytes, limitBytes, keylessBytes] = [0, 0, 0];
    for await (const response of streamed((options) => this.#service.measureNamespaces(request, options), signal)) {
      namespaces.push(...response.namespaces.map(toCacheNamespace));
      [totalBytes, limitBytes] = [Number(response.totalBytes), Number(response.limitBytes)];
      keylessBytes = Number(response.keylessBytes);
    }
    return { namespaces, totalBytes, limitBytes: limitBytes || undefined, ...(keylessBytes > 0 && { keylessBytes }) };
  }

  /**
   * Returns the state of a key, and after a miss that of the same key in the namespace's fallback. Also takes the key as
   * Bazel, ccache, sccache or Go prints it. Counts as no use of the key.
   */
  async explainCacheKey(namespace: string, key: string, { signal }: CallOptions = {}): Promise<CacheKeyState[]> {
    const request = { namespace: stringArgument(namespace, 'namespace'), key: stringArgument(key, 'key') };
    const { keys } = await called(this.#service.explainCacheKey(request, signal && { signal }));
    return keys.map((each) => ({
      namespace: each.namespace,
      key: each.key,
      missCause: each.missCause === '' ? undefined : toMissCause(each.missCause),
      bytes: each.missCause === '' ? Number(each.blobBytes) : undefined,
      writtenAt: Number(each.writtenAtMs) || undefined,
      usedAt: Number(each.usedAtMs) || undefined,
      removedAt: Number(each.removedAtMs) || undefined,
      ...(each.refusedAtMs > 0n && { refusedAt: Number(each.refusedAtMs) }),
      ...limitProperty(each.limit),
      ...writerProperty(each.writer),
    }));
  }

  /** Lists the keys of a namespace whose values exist, unsorted. */
  async *cacheKeys(namespace: string, { signal }: CallOptions = {}): AsyncGenerator<CacheKey> {
    const request = { namespace: stringArgument(namespace, 'namespace') };
    for await (const { keys } of streamed((options) => this.#service.listCacheKeys(request, options), signal)) {
      for (const { key, value, writtenAtMs, writer } of keys)
        yield { key, value: decodeDigest(value!), writtenAt: Number(writtenAtMs), ...writerProperty(writer) };
    }
  }

  /** The time that the server would give a key that is written now. */
  async cacheKeyTime(namespace: string, { signal }: CallOptions = {}): Promise<number> {
    const request = { namespace: stringArgument(namespace, 'namespace') };
    await requireCurrentServer(this.transport, signal);
    for await (const { beganAtMs } of streamed((options) => this.#service.listCacheKeys(request, options), signal))
      return Number(beganAtMs);
    throw new CairnError('internal', 'the response has no message');
  }

  /** Deletes all keys of a namespace on all servers, and returns how many had a value. After a failure, call it again. */
  async clearNamespace(namespace: string, { signal, before, ...others }: ClearNamespaceOptions = {}): Promise<number> {
    refuseOtherOptions(others);
    const request = {
      namespace: stringArgument(namespace, 'namespace'),
      ...(await this.#before(before, signal)),
    };
    let count = 0;
    for await (const { keyCount } of streamed((options) => this.#service.clearNamespace(request, options), signal)) {
      count = Number(keyCount);
    }
    return count;
  }

  async #before(before: number | undefined, signal: AbortSignal | undefined) {
    if (before === undefined || before === null) return {};
    if (!Number.isSafeInteger(before) || before < 0)
      throw wrongArgument('before', 'must be a time in Unix milliseconds');
    await requireCurrentServer(this.transport, signal);
    return { before: BigInt(before) };
  }

  /** Deletes a cache key, and returns whether it existed. */
  async deleteCacheKey(
    namespace: string,
    key: string,
    { signal, anySpelling = false, ...others }: DeleteCacheKeyOptions = {},
  ): Promise<boolean> {
    refuseOtherOptions(others);
    const request = { namespace: stringArgument(namespace, 'namespace'), key: stringArgument(key, 'key'), anySpelling };
    return (await called(this.#service.deleteCacheKey(request, signal && { signal }))).deleted;
  }

  /**
   * Protects a blob from deletion until the pin is removed. Pinning a tree or a file manifest protects everything
   * reachable from it, and fails if any of that is missing. Several pins may share a name.
   */
  async pin(name: string, hash: HashInput, { signal, ...others }: CallOptions = {}): Promise<Pin> {
    refuseOtherOptions(others);
    const request = { name: stringArgument(name, 'name'), hash: hashArgument(hash, 'hash') };
    return decode((await called(this.#service.addPin(request, signal && { signal }))).pin!);
  }

  /** Lists all pins, or those with `name`, sorted by name and digest. Throws `not_found` for an unknown name. */
  async *pins(name = '', { signal }: CallOptions = {}): AsyncGenerator<Pin> {
    let pageToken = '';
    do {
      const request = { name, pageSize: protocolLimits.shortPageCountMax, pageToken };
      const { pins, nextPageToken } = await called(this.#service.listPins(request, signal && { signal }));
      yield* pins.map(decode);
      pageToken = nextPageToken;
    } while (pageToken !== '');
  }

  /** Lists the key records (aliases and cache keys of blobs) in key order, for backups. */
  async *notes({ signal }: CallOptions = {}): AsyncGenerator<ListedKeyValue> {
    let after: Uint8Array = new Uint8Array(0);
    for (let page = 1; page > 0;) {
      const { notes } = await called(this.#service.listNotes({ after }, signal && { signal }));
      yield* notes.filter(({ value }) => value.length > 0);
      after = notes.at(-1)?.key ?? after;
      page = notes.length;
    }
  }

  /** Yields hashes of the server's blobs, collectable blobs, key records and metadata, for backups. Each takes a scan. */
  async *fingerprints({ signal }: CallOptions = {}): AsyncGenerator<string> {
    for await (const { fingerprint } of streamed((options) => this.#service.getFingerprints({}, options), signal)) {
      if (fingerprint !== '') yield fingerprint;
    }
  }

  /** A token that stays the same only while `fingerprints` do, and takes no scan. Undefined if the server has none. */
  async changeToken({ signal }: CallOptions = {}): Promise<string | undefined> {
    return (await called(this.#service.getChangeToken({}, signal && { signal }))).token || undefined;
  }

  /** Restores key records that `notes` returned, from any server. Existing aliases and newer values are kept. */
  async writeNotes(notes: readonly ListedKeyValue[], { signal, ...others }: CallOptions = {}): Promise<void> {
    refuseOtherOptions(others);
    for (const run of inRunsOf(notes, protocolLimits.keyRecordsInResponseCountMax)) {
      await called(this.#service.writeNotes({ notes: [...run] }, signal && { signal }));
    }
  }

  /** Throws `failed_precondition` while the server distrusts its metadata, or its log has lost records. */
  async checkMetadata({ signal }: CallOptions = {}): Promise<void> {
    await called(this.#service.checkMetadata({}, signal && { signal }));
  }

  /** Removes one pin, or all pins with `name` if `hash` is omitted. Throws `not_found` if there is no match. */
  async unpin(name: string, hash?: HashInput, { signal, ...others }: CallOptions = {}): Promise<void> {
    refuseOtherOptions(others);
    const which = hash === undefined ? {} : { hash: hashArgument(hash, 'hash') };
    await called(this.#service.removePins({ name, ...which }, signal && { signal }));
  }
}

const nameKinds: Readonly<Record<Kind, NameUsage['kind']>> = {
  [Kind.UNSPECIFIED]: 'file',
  [Kind.FILE]: 'file',
  [Kind.TREE]: 'tree',
  [Kind.PIN]: 'pin',
  [Kind.BLOCKS]: 'blocks',
  [Kind.STREAM]: 'stream',
  [Kind.LFS]: 'lfs',
};

const kinds: Readonly<Record<PinnedKind, Pin['kind']>> = {
  // A kind that this client does not know.
  [PinnedKind.UNSPECIFIED]: 'blob',
  [PinnedKind.BLOB]: 'blob',
  [PinnedKind.TREE]: 'tree',
  [PinnedKind.FILE]: 'file',
};

function decode({ name, hash, kind, addedAtMs }: Message): Pin {
  return { name, hash: toHash(hash), kind: kinds[kind], addedAt: Number(addedAtMs) };
}

function toCacheNamespace(message: MeasureNamespacesResponse_Namespace): CacheNamespace {
  const misses = Number(message.missCount);
  const known = missCounts((cause) => (cause === 'unknown' ? 0 : Number(message.missCauses[cause] ?? 0)));
  return {
    name: message.name,
    keys: Number(message.keyCount),
    bytes: Number(message.blobBytes),
    aloneBytes: Number(message.aloneBytes),
    hits: Number(message.hitCount),
    misses,
    missCauses: { ...known, unknown: Object.values(known).reduce((rest, count) => rest - count, misses) },
    fallbackHits: Number(message.fallbackHitCount),
    ...(message.hidesLookups && { hidesLookups: true }),
  };
}

/** Another release may know other kinds. */
function limitProperty(message: ExplainCacheKeyResponse_Limit | undefined): Pick<CacheKeyState, 'limit'> {
  const kind = missLimitKinds.find((each) => each === message?.kind);
  if (message === undefined || kind === undefined) return {};
  return { limit: { kind, namespace: message.namespace || undefined, bytes: Number(message.bytes) || undefined } };
}
