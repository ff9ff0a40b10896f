// The interface and dependencies of gateways. A gateway implements a build tool's protocol on top of blobs and
// cache keys.

import type { Digest } from '../../base/digest.js';
import type { LfsAccess } from '../../base/names/lfs-access.js';
import type { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { Random } from '../../base/random.js';
import type { BlobSource, NamedBlobs, StoreUsage } from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { KeyWrite } from '../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../names/cache-key/cache-key-writer.js';
import type { EvictedKeys } from '../../names/cache-key/evicted-keys.js';
import type { ForwardedCalls, ValueOptions } from '../../names/cache-key/forwarded-calls.js';
import type { LfsLocks } from '../../names/cache-key/lfs-locks.js';
import type { LfsObjects } from '../../names/cache-key/lfs-objects.js';
import type { Route } from '../http/router.js';
import type { CountLookup } from '../metrics/lookup-tallies.js';
import type { BlobDeps } from '../rpc/blobs/blob-deps.js';
import type { RpcService } from '../rpc/call/rpc-service.js';
import type { FastPathMethod } from '../rpc/fast-path/method.js';
import type { Uploads } from '../uploads/open-uploads.js';

/** What the methods of the RPC fast path need, in any thread. */
export interface GatewayReading {
  /** Blobs by BLAKE3 hash. */
  readonly blobs: NamedBlobs;
  /** The same blobs by SHA-256. A handler must narrow them with `forCaller`. */
  readonly sha256: NamedBlobs;
  readonly lfsAccess: LfsAccess;
  /** Undefined unless the server is a tier. */
  readonly forwarded?: ForwardedCalls | undefined;
  /** Stores the cache keys. */
  readonly keyRecords: KeyRecordStore;
  readonly evictedKeys: Pick<EvictedKeys, 'causeOfAbsence' | 'causeOfLostValue' | 'refused'>;
  /** Call it through `recordLookup`. */
  readonly countLookup: CountLookup;
  /** Stores a value, and points the key to it. The caller must be authorized. */
  putValue(name: KeyWrite, value: BlobSource, options?: ValueOptions): Promise<void>;
  /** The resumable uploads of this thread, and those of all threads. */
  readonly uploads: Uploads;
}

/** Blobs that are stored as shared chunks. */
export interface GatewayChunks {
  /** The FastCDC average with which the server cuts blobs. */
  readonly averageChunkBytes: number;
  /** See `Savings.split`. */
  split(digest: Digest): Promise<Manifest | undefined>;
  /** Stores in which a streamed write shares the existing chunks that it consists of, given their sizes. */
  splicing(lengths: readonly number[]): Pick<GatewayReading, 'blobs' | 'sha256' | 'lfsAccess'>;
}

/** What the HTTP routes need, in any thread. A worker calls the main thread for the methods that it lacks. */
export interface GatewayRouteDeps extends GatewayReading {
  readonly wholeBlobs: WholeBlobs;
  /** Undefined unless the server is a cache. */
  readonly cacheBytesMax: number | undefined;
  /** What this server stores. Undefined while unknown. */
  usage(): Promise<StoreUsage | undefined>;
  readonly keyWriter: Pick<CacheKeyWriter, 'delete'>;
  readonly lfsObjects: Pick<LfsObjects, keyof LfsObjects>;
  readonly lfsLocks: Pick<LfsLocks, keyof LfsLocks>;
  readonly random: Random;
  /** Whether the server uses TLS. */
  readonly isEncrypted: boolean;
}

/** What only the main thread has. */
export interface GatewayDeps extends GatewayRouteDeps {
  readonly chunks: GatewayChunks;
  /** The largest blob that the store can take. */
  readonly blobBytesMax: number;
  readonly keyWriter: CacheKeyWriter;
}

/** What the RPC layer shares with the RPCs of gateways. */
export type GatewayRpcDeps = Pick<
  BlobDeps,
  'logger' | 'clock' | 'budget' | 'lookups' | 'negotiateConcurrency' | 'isTier'
>;

/** What a gateway adds to the server. Each of its RPCs also needs a row in `rpc/call/method-rules.ts`. */
export interface Gateway {
  routes?(deps: GatewayRouteDeps): Route[];
  services?(deps: GatewayDeps, rpc: GatewayRpcDeps): RpcService[];
  /** Faster implementations of some methods of `services`. They also run in workers. */
  fastPathMethods?(deps: GatewayReading, rpc: GatewayRpcDeps): FastPathMethod[];
}

/** The values of `--gateway`. */
export const gatewayNames = ['bazel', 'http', 'turbo', 'nx', 'lfs'] as const;
export type GatewayName = (typeof gatewayNames)[number];
