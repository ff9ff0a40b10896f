// What gateways work with. Each gateway speaks the protocol of some build tools, over blobs and references.

import type { NamedBlobs } from '../../base/blob-store.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import type { Random } from '../../base/random.js';
import type { LfsObjects } from '../../names/reference/lfs-objects.js';
import type { References } from '../../names/reference/references.js';
import type { Route } from '../http/router.js';
import type { BlobDeps } from '../rpc/blobs/blob-deps.js';
import type { RpcService } from '../rpc/call/rpc-service.js';
import type { LaneMethod } from '../rpc/fast-path/method.js';

/** What every thread has. */
export interface GatewayReading {
  /** Under their own names. */
  readonly blobs: NamedBlobs;
  /** The same blobs under their SHA-256. */
  readonly sha256: NamedBlobs;
  /** Has the references. */
  readonly keyRecords: KeyRecordStore;
  /** Counts whether somebody found what was stored under a key of this namespace. */
  countLookup(namespace: string, isHit: boolean): void;
}

export interface GatewayDeps extends GatewayReading {
  readonly references: References;
  readonly lfsObjects: LfsObjects;
  readonly random: Random;
  /** Whether this server speaks TLS. */
  readonly isEncrypted: boolean;
}

/** What the RPC layer shares with the RPCs of gateways. */
export type GatewayRpcDeps = Pick<BlobDeps, 'logger' | 'clock' | 'budget' | 'lookups' | 'negotiateConcurrency'>;

/** What a gateway adds to the server. Each of its RPCs also needs an entry in `auth/method-permissions.ts`. */
export interface Gateway {
  routes?(deps: GatewayDeps): Route[];
  services?(deps: GatewayDeps, rpc: GatewayRpcDeps): RpcService[];
  /** Faster implementations of some methods of `services`. They also run in workers. */
  fastPathMethods?(deps: GatewayReading, rpc: GatewayRpcDeps): LaneMethod[];
}

/** Every gateway there is, by the name that switches it on. */
export const gatewayNames = ['bazel', 'http', 'turbo', 'nx', 'lfs'] as const;
export type GatewayName = (typeof gatewayNames)[number];
