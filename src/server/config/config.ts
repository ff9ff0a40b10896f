// The server's configuration and all its defaults. Lower layers have no defaults of their own. `parse-settings.ts`
// parses settings from text.

import { createHash } from 'node:crypto';
import { availableParallelism, hostname } from 'node:os';
import { resolve } from 'node:path';
import type { IssuerSettings } from '../../api/auth/oidc/issuer-settings.js';
import type { Role } from '../../api/auth/principal.js';
import type { GatewayName } from '../../api/gateway/gateway-deps.js';
import { callLimits } from '../../base/limits/call.js';
import { memoryLimits } from '../../base/limits/memory.js';
import type { Durability } from '../../base/store/blob-store.js';
import { type Chunking, defaultChunking } from '../../format/chunk/chunking.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';

/** The protocols that a listener serves. `all`, the default, serves every protocol but S3 on one port. */
export type Protocol = 'all' | 'grpc' | 'http' | 's3';

export interface ListenAddress {
  readonly protocol: Protocol;
  /** A name or an IP literal, IPv6 without brackets. */
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
}

export type LogLevel = 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'trace' | 'silent';

/** Paths of PEM files. */
export interface TlsFiles {
  /** The certificate, followed by its intermediate certificates. */
  readonly cert: string;
  readonly key: string;
  /** The CA bundle for verifying client certificates. If undefined, clients need none. */
  readonly clientCa: string | undefined;
  /** If set, client certificates are optional, and every valid one stands for this account. */
  readonly clientAccount?: string | undefined;
}

/** How this node and the other members of its Raft group reach each other. */
export interface RaftConfig {
  /** The address of the peer listener. */
  readonly listen: PeerAddress;
  /** The members that bootstrap a group; if empty, this node alone. A node that is not among them joins their group. */
  readonly initialMembers: readonly { readonly name: string; readonly address: string }[];
  /** Addresses of members of an existing group, to join it instead of bootstrapping one. */
  readonly join: readonly string[];
  /** A copy of a member's `raft/SECRET`, required to join a group that has accounts. */
  readonly joinSecretFile?: string | undefined;
  /** The address at which peers reach this node. Defaults to its entry in the initial members, or else to `listen`. */
  readonly advertise: string | undefined;
  /** Mutual TLS between nodes. If undefined, they use plaintext. */
  readonly tls: PeerTlsFiles | undefined;
  /** Without `tls`: the file of the CA by which a server with etcd or PostgreSQL verifies the others' certificates. */
  readonly ca?: string | undefined;
}

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** Paths of PEM files: this node's certificate and key, and the CA that signs the certificates of all nodes. */
export interface PeerTlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** An object store for the blobs, shared by all nodes that have the same metadata. */
export interface BucketConfig {
  /** `s3://BUCKET/FOLDER` */
  readonly url: string;
  /** The size of the read cache on the local disk. */
  readonly cacheBytesMax: number;
  /** Undefined if the bucket is scrubbed only on request. */
  readonly scrubIntervalSeconds?: number | undefined;
  /** The least time between two commits that are not full. */
  readonly commitWindowMilliseconds?: number | undefined;
  /** How long replaced and deleted objects stay in the bucket. Default: 0. */
  readonly keepDeletedSeconds?: number | undefined;
  /** Replaces the object store at `url`. The server closes it. */
  readonly objects?: ObjectStore | undefined;
}

/** The server in front of which a tier stands. A tier needs `cache`, the `level` metadata engine, and no workers. */
export interface UpstreamConfig {
  /** Addresses of one deployment, in order of preference. */
  readonly urls: readonly string[];
  /** The tier's own token, or the path of a file with it, which takes precedence. */
  readonly token?: string | undefined;
  readonly tokenFile?: string | undefined;
  /** The path of the CA bundle for verifying the upstream. */
  readonly caFile?: string | undefined;
}

interface CacheConfig {
  readonly bytesMax: number;
  readonly keepSeconds: number;
  /** What the cache does when only leased blobs are left to evict. Default: `refuse`. */
  readonly whenFull?: 'refuse' | 'evict' | undefined;
  /** The largest standalone blob that clients may store. Default: whatever fits. */
  readonly blobBytesMax?: number | undefined;
  /** Starts even on a store whose blobs were stored for good, and may evict them. */
  readonly evictsExisting?: boolean | undefined;
}

export interface ServerConfig {
  readonly listen: readonly ListenAddress[];
  /** The data directory, with the store and its metadata. It is created if it is missing. */
  readonly data: string;
  /** The name of this node in its cluster. */
  readonly nodeId: string;
  /**
   * Every node serves clients. In addition, `master` votes in the Raft group, `data` stores blobs, and `both` does
   * both.
   */
  readonly role: 'master' | 'data' | 'both';
  /** The failure domain of this node, such as its rack. Replicas are placed in different zones. Empty if unknown. */
  readonly zone: string;
  /** The metadata engine: LevelDB in `data`, a Raft group of nodes, an etcd cluster, or a PostgreSQL database. */
  readonly meta: 'level' | 'raft' | 'etcd' | 'postgres';
  /** The URL of the database. The PG* environment variables supply what it omits. */
  readonly postgres: string;
  /** The schema of this cluster's tables. */
  readonly postgresSchema: string;
  /** The path of the password, which is read for each connection. */
  readonly postgresPasswordFile?: string | undefined;
  /** While etcd or PostgreSQL is unreachable, how long verified credentials keep reading blobs and metrics. */
  readonly outageGraceSeconds: number;
  readonly raft: RaftConfig;
  readonly etcd: readonly string[];
  readonly etcdUser?: string | undefined;
  /** Paths of the user's password, and of the PEM files for https endpoints. */
  readonly etcdPasswordFile?: string | undefined;
  readonly etcdCa?: string | undefined;
  readonly etcdCert?: string | undefined;
  readonly etcdKey?: string | undefined;
  /** The prefix of this cluster's keys in etcd. */
  readonly etcdPrefix: string;
  /** How durable a write is when it is acknowledged. */
  readonly durability: Durability;
  /** How new files are split into chunks. Stored files keep their chunks. */
  readonly chunking: Chunking;
  /** Whether cold blobs are compressed. Compressed blobs stay readable if this is turned off. */
  readonly compressionAtRest: boolean;
  /** Whether cold large blobs are stored as chunks, which they share. Chunked blobs stay readable if this is turned off. */
  readonly chunkSharing: boolean;
  /** A blob is cold when it has not been read or written for this long. */
  readonly coldAfterSeconds: number;
  /** Memory for the blob index, about 64 bytes per blob. Beyond this limit, lookups read the disk. */
  readonly indexMemoryBytes: number;
  /** Memory for the buffered messages of all calls. Beyond this limit, calls are refused as overloaded. */
  readonly messageBudgetBytes: number;
  /** Memory for the buffers of all transfers, beyond the minimum of each. Without it, they are slower. */
  readonly streamBudgetBytes: number;
  /** Memory in which concurrent large uploads gather their runs. A server inside another program takes none. */
  readonly runBudgetBytes: number;
  /** Runs the server as a cache, with this size limit and lease duration. If undefined, blobs are never evicted. */
  readonly cache: CacheConfig | undefined;
  /** The build tool protocols to serve. */
  readonly gateways: readonly GatewayName[];
  /** The interval of the store's background work: index checkpoints and log compaction. */
  readonly maintenanceIntervalMilliseconds: number;
  /** How many slices of one query for missing blobs are looked up concurrently. */
  readonly negotiateConcurrency: number;
  /** Whether blob transfers use the RPC fast path. The general handler gives the same responses, but is slower. */
  readonly fastPath: boolean;
  /** The HTTP/2 implementation for clients: Cairn's own, or Node's. */
  readonly http2: 'own' | 'node';
  /** The number of worker threads that accept connections and transfer blobs. With 0, the main thread does everything. */
  readonly workers: number;
  /** The number of concurrent transfers that the server recommends to clients. */
  readonly recommendedConcurrency: number;
  /** Whether blob transfers require a token from GetTransportDetails. */
  readonly transportTokens: 'optional' | 'required';
  /**
   * Where other nodes and clients reach this server. In a cluster, it must lead to no other node. `ip` may be a host name, which only
   * the nodes use.
   */
  readonly advertise: { readonly ip: string; readonly port: number } | undefined;
  /** The address that clients are given for blob transfers. Defaults to `advertise`, then to the one that they connected to. */
  readonly clientAdvertise: ServerConfig['advertise'];
  /** Whether the S3 listeners accept writes to the bucket `files`. */
  readonly s3Writes: boolean;
  /** The origins that CORS allows; `*` allows all. */
  readonly corsOrigins: readonly string[];
  /** Additional host names that a server on loopback accepts, as it needs to behind a proxy. */
  readonly allowedHosts: readonly string[];
  /** The CIDR ranges of the proxies whose `X-Forwarded-For` names the client. */
  readonly trustedProxies: readonly string[];
  /** The certificates for serving TLS on all listeners. If undefined, the listeners use plaintext. */
  readonly tls: TlsFiles | undefined;
  /** The role of self-registered accounts. If undefined, registration is disabled. */
  readonly registrationRole: Role | 'none' | undefined;
  /** The OIDC issuers whose tokens the server accepts. */
  readonly issuers: readonly IssuerSettings[];
  /** The file of the audit log. If undefined, there is none. */
  readonly auditLog: string | undefined;
  /** Lets the readers of public namespaces read every blob by its digest. */
  readonly publicBlobs: boolean;
  /** Allows serving other machines without accounts, directly or through a proxy, and peers without TLS. */
  readonly insecure: boolean;
  /** Allows only the latter. */
  readonly peerInsecure: boolean;
  /** Without accounts, the server serves only the creation of the first. This also lets a store that has lost them start. */
  readonly requireAccounts: boolean;
  readonly ui: boolean;
  readonly logLevel: LogLevel;
  /** Calls that take longer are logged. */
  readonly slowCallMilliseconds: number;
  /** The `OTEL_…` environment variables, which configure the export of traces. */
  readonly openTelemetry: Readonly<Record<string, string>>;
  /** How long calls in flight may continue after a shutdown begins. */
  readonly drainMilliseconds: number;
  /** Stores blobs in a bucket instead of in `data`. */
  readonly bucket: BucketConfig | undefined;
  /** Runs the server as a tier. Empty `gateways` then stand for those of the upstream. */
  readonly upstream: UpstreamConfig | undefined;
}

/** Bazel relies on a cache hit for three hours, and a build that has started by then relies on it until it ends. */
export const defaultKeepSeconds = 4 * 3600;

/** Fills in the defaults for missing settings. */
export function serverConfig(settings: Partial<ServerConfig> = {}): ServerConfig {
  return {
    data: './cairn-data',
    nodeId: 'node-1',
    role: 'both',
    zone: '',
    raft: {
      listen: { host: '127.0.0.1', port: 9100 },
      initialMembers: [],
      join: [],
      advertise: undefined,
      tls: undefined,
    },
    meta: 'level',
    postgres: 'postgres://',
    postgresSchema: 'cairn',
    postgresPasswordFile: undefined,
    outageGraceSeconds: 120,
    etcd: ['http://127.0.0.1:2379'],
    etcdUser: undefined,
    etcdPasswordFile: undefined,
    etcdCa: undefined,
    etcdCert: undefined,
    etcdKey: undefined,
    etcdPrefix: 'cairn/',
    durability: 'disk',
    chunking: defaultChunking,
    compressionAtRest: true,
    chunkSharing: true,
    coldAfterSeconds: 3600,
    indexMemoryBytes: memoryLimits.defaultIndexMemoryBytes,
    messageBudgetBytes: callLimits.messageBudgetBytes,
    streamBudgetBytes: memoryLimits.streamBudgetBytes,
    runBudgetBytes: 0,
    cache: undefined,
    gateways: [],
    maintenanceIntervalMilliseconds: 5000,
    negotiateConcurrency: availableParallelism(),
    fastPath: true,
    http2: 'own',
    workers: 0,
    recommendedConcurrency: 32,
    transportTokens: 'optional',
    advertise: undefined,
    clientAdvertise: undefined,
    s3Writes: false,
    corsOrigins: [],
    allowedHosts: [],
    trustedProxies: [],
    tls: undefined,
    registrationRole: undefined,
    issuers: [],
    auditLog: undefined,
    publicBlobs: false,
    insecure: false,
    peerInsecure: false,
    requireAccounts: false,
    ui: true,
    logLevel: 'info',
    slowCallMilliseconds: 10_000,
    openTelemetry: {},
    drainMilliseconds: 10_000,
    bucket: undefined,
    upstream: undefined,
    ...settings,
    listen: withMainListener(settings.listen ?? []),
  };
}

/** S3 adds to the other listeners, so it replaces no default, and comes last. */
function withMainListener(listen: readonly ListenAddress[]): ListenAddress[] {
  const others = listen.filter(({ protocol }) => protocol !== 's3');
  const main = others.length > 0 ? others : [{ protocol: 'all', host: '127.0.0.1', port: 9000 } as const];
  return [...main, ...listen.filter(({ protocol }) => protocol === 's3')];
}

/** The properties of a metadata engine that are known before it is opened. */
export interface Engine {
  /** Whether several servers can use the same metadata. */
  readonly isShared: boolean;
  /** Whether the metadata is in a database outside the data directory. */
  readonly isExternal: boolean;
  /** Whether a restore under running servers may show only as an interrupted watch. */
  readonly hasSilentRestores: boolean;
}

const engines: Readonly<Record<ServerConfig['meta'], Engine>> = {
  level: { isShared: false, isExternal: false, hasSilentRestores: false },
  raft: { isShared: true, isExternal: false, hasSilentRestores: false },
  etcd: { isShared: true, isExternal: true, hasSilentRestores: true },
  postgres: { isShared: true, isExternal: true, hasSilentRestores: false },
};

export function engineOf({ meta }: Pick<ServerConfig, 'meta'>): Engine {
  return engines[meta];
}

/** Whether all of the server's data is in a bucket and a database, so that any other server can take its place. */
export function isStateless(config: Pick<ServerConfig, 'meta' | 'bucket'>): boolean {
  return config.bucket !== undefined && engineOf(config).isExternal;
}

/** The default name of a stateless server. It differs between the servers of a machine, and survives a restart. */
export function statelessNodeId({ data, listen, advertise }: ServerConfig): string {
  const main = listen.filter(({ protocol }) => protocol !== 's3');
  const place = createHash('sha256').update(JSON.stringify([resolve(data), main, advertise]));
  return `${hostname().replace(/[^\w.-]/g, '-')}-${place.digest('hex').slice(0, 6)}`;
}
