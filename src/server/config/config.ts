// What a server can be told, and every default. Nothing below this room has defaults of its own. `parse-settings.ts` reads settings
// that are text.

import { availableParallelism } from 'node:os';
import type { Role } from '../../api/auth/principal.js';
import type { GatewayName } from '../../api/gateway/gateway-deps.js';
import type { BlobStore, Durability } from '../../base/blob-store.js';
import { limits } from '../../base/limits.js';
import { type Chunking, defaultChunking } from '../../format/chunk/chunking.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { canPassSockets } from '../threads/socket-pipe.js';

/** The part of the interface a listener offers; `all` is the ordinary port with everything on it. */
export type Face = 'all' | 'grpc' | 'http';

export interface ListenAddress {
  readonly face: Face;
  /** A name or an IP literal, IPv6 without brackets. */
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
}

export type LogLevel = 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'trace' | 'silent';

/** Paths of files in PEM. */
export interface TlsFiles {
  /** The certificate, followed by the intermediate ones. */
  readonly cert: string;
  readonly key: string;
  /** Authorities of clients' certificates; undefined: clients need none. */
  readonly clientCa: string | undefined;
}

/** How a node finds the other nodes that keep the metadata with it, and is found by them. */
export interface RaftConfig {
  /** Where this node accepts connections of other nodes. */
  readonly listen: PeerAddress;
  /** The nodes that found a group together, this one included; empty: this node alone. Ignored once there is a group. */
  readonly founders: readonly { readonly name: string; readonly address: string }[];
  /** Members of a group to join instead of founding one. */
  readonly join: readonly string[];
  /** A copy of `raft/SECRET` of a member, to join a group that has accounts. */
  readonly joinSecretFile?: string | undefined;
  /** Where other nodes reach this one. Undefined: at its address among the founders, or where it listens. */
  readonly advertise: string | undefined;
  /** Mutual TLS between nodes; undefined: in plain text. */
  readonly tls: PeerTlsFiles | undefined;
}

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** Paths of files in PEM: this node's certificate and key, and the authority of all nodes' certificates. */
export interface PeerTlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** Blobs in an object store, which all nodes with the same metadata share. */
export interface BucketConfig {
  /** `s3://BUCKET/FOLDER` */
  readonly url: string;
  /** What objects may take up on this machine's disk. */
  readonly cacheBytesMax: number;
  /** To be used instead of the object store at the address. The server closes it. */
  readonly objects?: ObjectStore | undefined;
}

export interface ServerConfig {
  readonly listen: readonly ListenAddress[];
  /** Directory of the store and its metadata; made when it is missing. */
  readonly data: string;
  /** Name of this node in its cluster. */
  readonly nodeId: string;
  /**
   * What this node does in its cluster, beside serving the faces. `master`: it votes on the metadata of a raft group;
   * `data`: it keeps blobs; `both`.
   */
  readonly role: 'master' | 'data' | 'both';
  /** What fails together with this node, such as its rack: copies are kept in different zones. Empty: nothing is known. */
  readonly zone: string;
  /** Where the metadata lives: in `data`; with a group of nodes (`raft`); in the etcd cluster whose members are at `etcd`. */
  readonly meta: 'level' | 'raft' | 'etcd';
  readonly raft: RaftConfig;
  readonly etcd: readonly string[];
  /** What the keys of this cluster begin with in etcd. */
  readonly etcdPrefix: string;
  /** What an answered write has reached. */
  readonly durability: Durability;
  /** How files are cut into chunks. Files that are stored already keep theirs. */
  readonly chunking: Chunking;
  /** Memory for where blobs are, about 64 bytes for each; beyond it the disk is asked. */
  readonly indexMemoryBytes: number;
  /** Bounds the store, and how long blobs stay at least that somebody was told of. Undefined: they stay until they are deleted. */
  readonly cache: { readonly bytesMax: number; readonly keepSeconds: number } | undefined;
  /** The protocols of build tools that are spoken, too. */
  readonly gateways: readonly GatewayName[];
  /** Pause between rounds of what the store does by itself: writing its index, compacting its log. */
  readonly maintenanceIntervalMilliseconds: number;
  /** Slices of one question about missing blobs that are looked up at once. */
  readonly negotiateConcurrency: number;
  /** Move blobs by the lane; otherwise by the general handler, which answers the same and is slower. */
  readonly lane: boolean;
  /** Who speaks HTTP/2 with clients: this program, or Node. */
  readonly http2: 'own' | 'node';
  /** Threads that take connections and move blobs; 0: the main thread does all. */
  readonly workers: number;
  /** How many transfers a client is advised to run at once. */
  readonly recommendedConcurrency: number;
  /** Whether moving blobs needs a token from GetTransportDetails. */
  readonly transportTokens: 'optional' | 'required';
  /** IP literal and port that clients are sent to for blobs; undefined: where their connection came in. */
  readonly advertise: { readonly ip: string; readonly port: number } | undefined;
  /** Origins whose pages may call this server; `*` for all. */
  readonly corsOrigins: readonly string[];
  /** Host names beside the loopback ones that a server bound to loopback answers to, as behind a proxy. */
  readonly allowedHosts: readonly string[];
  /** Serve every address by TLS, with certificates from these files; undefined: in plain text. */
  readonly tls: TlsFiles | undefined;
  /** The role of accounts that register themselves; undefined: none may. */
  readonly registrationRole: Role | undefined;
  /** Serve other addresses than loopback even without accounts, and other nodes even without TLS, to all who can reach them. */
  readonly insecure: boolean;
  /** Serve the page that people use the server with in a browser. */
  readonly ui: boolean;
  readonly logLevel: LogLevel;
  /** Calls that take longer are logged. */
  readonly slowCallMilliseconds: number;
  /** The variables of OpenTelemetry, `OTEL_…`, which say where traces are sent, if anywhere. */
  readonly openTelemetry: Readonly<Record<string, string>>;
  /** Time for calls under way after the server was asked to stop. */
  readonly drainMilliseconds: number;
  /** Where blobs are kept instead of in `data`. */
  readonly bucket: BucketConfig | undefined;
  /** A store to serve instead of the one in `data`. The server closes it. */
  readonly store: BlobStore | undefined;
}

/** The given settings, with defaults for the rest. */
export function serverConfig(settings: Partial<ServerConfig> = {}): ServerConfig {
  return {
    listen: [{ face: 'all', host: '127.0.0.1', port: 9000 }],
    data: './cairn-data',
    nodeId: 'node-1',
    role: 'both',
    zone: '',
    raft: {
      listen: { host: '127.0.0.1', port: 9100 },
      founders: [],
      join: [],
      advertise: undefined,
      tls: undefined,
    },
    meta: 'level',
    etcd: ['http://127.0.0.1:2379'],
    etcdPrefix: 'cairn/',
    durability: 'disk',
    chunking: defaultChunking,
    indexMemoryBytes: 2 ** 30,
    cache: undefined,
    gateways: [],
    maintenanceIntervalMilliseconds: 5000,
    negotiateConcurrency: availableParallelism(),
    lane: true,
    http2: 'own',
    workers: 0,
    recommendedConcurrency: availableParallelism(),
    transportTokens: 'optional',
    advertise: undefined,
    corsOrigins: [],
    allowedHosts: [],
    tls: undefined,
    registrationRole: undefined,
    insecure: false,
    ui: true,
    logLevel: 'info',
    slowCallMilliseconds: 10_000,
    openTelemetry: {},
    drainMilliseconds: 10_000,
    bucket: undefined,
    store: undefined,
    ...settings,
  };
}

/**
 * Worker threads of a server that runs by itself and was not told how many: as many as the machine has processors, when it has
 * more than one, up to `defaultWorkersCountMax`. None where Node cannot hand them connections.
 */
export function defaultWorkers(processors: number = availableParallelism()): number {
  return processors > 1 && canPassSockets() ? Math.min(processors, limits.defaultWorkersCountMax) : 0;
}
