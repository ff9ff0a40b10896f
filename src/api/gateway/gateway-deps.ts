// The interface and dependencies of gateways. A gateway implements a build tool's protocol on top of blobs and
// cache keys.

import type { Digest } from '../../base/digest.js';
import type { LfsAccess } from '../../base/names/lfs-access.js';
import type { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { Random } from '../../base/random.js';
import type { NamedBlobs, StoreUsage } from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { KeyWrite } from '../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../names/cache-key/cache-key-writer.js';
import type { ForwardedCalls } from '../../names/cache-key/forwarded-calls.js';
import type { LfsLocks } from '../../names/cache-key/lfs-locks.js';
import type { LfsObjects } from '../../names/cache-key/lfs-objects.js';
import type { Route } from '../http/router.js';
import type { BlobDeps } from '../rpc/blobs/blob-deps.js';
import type { RpcService } from '../rpc/call/rpc-service.js';
import type { FastPathMethod } from '../rpc/fast-path/method.js';
import type { Uploads } from '../uploads/open-uploads.js';

/** The dependencies that are also available in workers. */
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
  countLookup(namespace: string, isHit: boolean): void;
  /** As `CacheKeyWriter.put`, for a value that is in memory. */
  putValue(name: KeyWrite, value: Uint8Array): Promise<void>;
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

export interface GatewayDeps extends GatewayReading {
  readonly chunks: GatewayChunks;
  readonly wholeBlobs: WholeBlobs;
  /** The largest blob that the store can take. */
  readonly blobBytesMax: number;
  /** Undefined unless the server is a cache. */
  readonly cacheBytesMax: number | undefined;
  /** What this server stores. Undefined while unknown. */
  usage(): Promise<StoreUsage | undefined>;
  readonly keyWriter: CacheKeyWriter;
  readonly lfsObjects: LfsObjects;
  readonly lfsLocks: LfsLocks;
  readonly random: Random;
  /** Whether the server uses TLS. */
  readonly isEncrypted: boolean;
}

/** What the RPC layer shares with the RPCs of gateways. */
export type GatewayRpcDeps = Pick<
  BlobDeps,
  'logger' | 'clock' | 'budget' | 'lookups' | 'negotiateConcurrency' | 'isTier'
>;

/** What a gateway adds to the server. Each of its RPCs also needs a row in `rpc/call/method-rules.ts`. */
export interface Gateway {
  routes?(deps: GatewayDeps): Route[];
  services?(deps: GatewayDeps, rpc: GatewayRpcDeps): RpcService[];
  /** Faster implementations of some methods of `services`. They also run in workers. */
  fastPathMethods?(deps: GatewayReading, rpc: GatewayRpcDeps): FastPathMethod[];
}

/** The values of `--gateway`. */
export const gatewayNames = ['bazel', 'http', 'turbo', 'nx', 'lfs'] as const;
export type GatewayName = (typeof gatewayNames)[number];
