// The flags of `cairn serve`, and their translation to a `ServerConfig`. Offline commands use them too.

import { isIP } from 'node:net';
import { isatty } from 'node:tty';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseProxyRange } from '../../api/auth/trusted-proxies.js';
import { CairnError } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import { storeLimits } from '../../base/limits/store.js';
import {
  defaultKeepSeconds,
  engineOf,
  isStateless,
  type RaftConfig,
  type ServerConfig,
  serverConfig,
  statelessNodeId,
} from '../../server/config/config.js';
import { defaultsWithin, readContainerLimits } from '../../server/config/container-limits.js';
import {
  parseBytes,
  parseChunking,
  parseGateways,
  parseInitialMembers,
  parseListenAddress,
  parseNodeName,
  parseOrigin,
  parsePeerAddress,
  parseZone,
} from '../../server/config/parse-settings.js';
import { durationParser, parseDuration, parseDurationOrZero } from '../command/duration.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { parseCount } from '../terminal/format.js';
import { expandCacheFlag } from './cache-flag.js';
import { applyConfigFile, RepeatableOption } from './config-file.js';
import { readOidcFile } from './oidc-file.js';
import { parseUpstream, type UpstreamFlags, upstreamSettings } from './upstream-flags.js';

/** The longest `--commit-window`. */
const bucketCommitWindowMillisecondsMax = 5000;
/** Longest configurable time for in-flight calls to finish at shutdown: a day. */
const drainSecondsMax = 24 * 3600;

/** The options that need translation, as commander returns them. The others have the name and value of a setting. */
interface ServeFlags
  extends RaftFlags,
    UpstreamFlags,
    Partial<Pick<ServerConfig, 'meta' | 'nodeId' | 'postgres' | 'postgresSchema' | 'postgresPasswordFile'>> {
  outageGrace?: number;
  keepDeleted?: number;
  allowRegistration?: NonNullable<ServerConfig['registrationRole']>;
  oidc?: string;
  tlsCert?: string;
  tlsKey?: string;
  tlsClientCa?: string;
  tlsClientAccount?: string;
  corsOrigin?: readonly string[];
  trustedProxy?: readonly string[];
  allowHost?: readonly string[];
  drainSeconds?: number;
  slowCalls?: number;
  indexMemory?: number;
  store?: string;
  commitWindow?: number;
  cacheSize?: number;
  scrubInterval?: number;
  maxSize?: number;
  maxBlobSize?: number;
  evictExisting?: boolean;
  keep?: number;
  whenFull?: 'refuse' | 'evict';
  coldAfter?: number;
  gateway?: ServerConfig['gateways'];
  s3Writes?: boolean;
}

interface RaftFlags {
  peerListen?: RaftConfig['listen'];
  peerAdvertise?: string;
  peers?: RaftConfig['initialMembers'];
  join?: readonly string[];
  joinSecretFile?: string;
  peerTlsCert?: string;
  peerTlsKey?: string;
  peerTlsCa?: string;
}

const defaultCacheBytes = 10 * 2 ** 30;

export function addServerFlags(command: Command): void {
  const defaults = serverConfig();
  const option = (flags: string, text: string, read: (value: string) => unknown) =>
    command.option(flags, text, refusing(read));
  const choice = (flags: string, text: string, choices: readonly string[]) =>
    command.addOption(new Option(flags, text).choices(choices));
  const repeated = (flags: string, text: string, read: (value: string) => unknown) =>
    command.addOption(
      new RepeatableOption(flags, text).argParser((value, before?: unknown[]) => [
        ...(before ?? []),
        refusing(read)(value),
      ]),
    );

  command.option('--config <file>', 'read these flags from a TOML file; the command line takes precedence');
  repeated(
    '--listen <address>',
    'listen on [protocol=]HOST:PORT, where protocol is grpc, http or s3; repeatable (default: 127.0.0.1:9000, for all but S3)',
    parseListenAddress,
  );
  option('--data <directory>', `data directory (default: ${defaults.data})`, nonEmpty);
  option(
    '--cache <size>',
    'run as a build cache of this size; short for --gateway all --max-size SIZE --when-full evict',
    parseBytes,
  );
  option(
    '--gateway <names>',
    'enable build-tool protocols: all, or a comma-separated list of bazel, http, turbo, nx, lfs',
    parseGateways,
  );
  command.option('--s3-writes', 'let S3 clients write and delete in the bucket "files"; needs --listen s3=HOST:PORT');
  command.option('--no-ui', 'disable the web UI');
  option('--drain-seconds <count>', 'time allowed at shutdown for requests in flight (default: 10)', drainSeconds);
  const levels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'];
  choice('--log-level <level>', `minimum log level (default: ${defaults.logLevel}; warn on a terminal)`, levels);
  option(
    '--slow-calls <time>',
    'log requests slower than this, plus 1 s per MiB transferred (default: 10s)',
    parseDuration,
  );

  command.optionsGroup('Storage options:');
  choice('--durability <level>', `where a write must be before it is acknowledged (default: ${defaults.durability})`, [
    'disk',
    'memory',
  ]);
  option(
    '--max-size <size>',
    'run as a cache: evict least recently used blobs above this size (default: no limit)',
    parseBytes,
  );
  command.option('--evict-existing', 'turn a store into a cache although it has blobs that were stored for good');
  option(
    '--max-blob-size <size>',
    'in a cache, refuse larger blobs, so that one output cannot evict the rest (default: 94 % of the cache)',
    parseBytes,
  );
  option(
    '--keep <time>',
    `in a cache, do not evict a blob for this long after a client was informed that it exists (default: ${defaultKeepSeconds / 3600}h)`,
    parseDuration,
  );
  choice(
    '--when-full <policy>',
    'in a cache, when only leased blobs are left: refuse new blobs, or evict the oldest leased ones (default: refuse; evict with --cache)',
    ['refuse', 'evict'],
  );
  option(
    '--store <url>',
    'store blobs in an object store, as s3://BUCKET/PREFIX; servers with the same metadata share them',
    nonEmpty,
  );
  option(
    '--cache-size <size>',
    'with --store, size of the local read cache (default: 10GiB, at most half of the free space)',
    parseBytes,
  );
  option(
    '--commit-window <time>',
    'with --store, batch small writes for up to this long, such as 500ms, to send fewer requests (default: none)',
    durationParser({ unit: 'ms', min: 0, max: bucketCommitWindowMillisecondsMax }),
  );
  option(
    '--scrub-interval <time>',
    'with --store, read and verify all blobs this often (default: never)',
    parseDuration,
  );
  option(
    '--keep-deleted <time>',
    'with --store, keep replaced and deleted objects for this long, so that backups of the database stay readable (default: 0)',
    parseDurationOrZero,
  );
  option(
    '--index-memory <size>',
    'memory for the blob index, at 64 bytes per blob; beyond it, lookups go to disk (default: 1GiB, or a quarter of a memory limit below 4GiB)',
    parseBytes,
  );
  option(
    '--chunking <kind>',
    'how files are split into chunks: fastcdc[:AVERAGE] or fixed[:SIZE] (default: fastcdc:512KiB)',
    parseChunking,
  );
  command.option('--no-compression-at-rest', 'do not compress stored blobs');
  command.option('--no-chunk-sharing', 'do not store large blobs as shared chunks');
  option(
    '--cold-after <time>',
    'compress and share blobs that were not used for this long (default: 1h); edited blobs share at once',
    parseDuration,
  );

  command.optionsGroup('Tier options:');
  option(
    '--upstream <url>',
    'run as a tier: keep local copies (--max-size, default 10GiB) of the blobs and cache keys of this server; a comma-separated list for failover',
    parseUpstream,
  );
  command.option(
    '--upstream-token-file <file>',
    "the tier's own token for the upstream (default: $CAIRN_UPSTREAM_TOKEN)",
  );
  command.option('--upstream-ca <file>', 'CA bundle for verifying the upstream');

  command.optionsGroup('Security options:');
  command.option('--tls-cert <file>', 'serve TLS with this certificate chain (PEM)');
  command.option('--tls-key <file>', 'private key for --tls-cert');
  command.option('--tls-client-ca <file>', 'require client certificates signed by a CA in this bundle');
  command.option(
    '--tls-client-account <name>',
    'make the certificates of --tls-client-ca optional, and authenticate every valid one as this account',
  );
  command.option('--insecure', 'while there are no accounts, admit every caller on other machines or behind a proxy');
  command.option(
    '--public-blobs',
    'once a namespace is public, let anyone read any blob by its digest, also a private one; for the Bazel cache of forks',
  );
  command.option(
    '--require-accounts',
    'while there are no accounts, serve only the creation of the first; also starts a store that has lost its accounts',
  );
  command.addOption(
    new Option(
      '--allow-registration [role]',
      'let anyone create an account, without rights or with this role on the whole store',
    )
      .choices(['none', 'reader', 'writer'])
      .preset('none'),
  );
  option(
    '--outage-grace <time>',
    'while etcd or PostgreSQL is unreachable, how long verified credentials keep reading blobs and metrics (default: 2m)',
    parseDurationOrZero,
  );
  command.option(
    '--oidc <file>',
    'accept the OIDC tokens of CI jobs, with the issuers and rules in this TOML file, which is reloaded when it changes',
  );
  command.option(
    '--audit-log <file>',
    'append logins, refusals, deletions and changes of access to this file, as JSON lines',
  );
  repeated(
    '--cors-origin <origin>',
    'allow cross-origin requests from this origin, or * for any; repeatable',
    parseOrigin,
  );
  repeated(
    '--allow-host <name>',
    'also accept this Host header on loopback, as behind a reverse proxy; repeatable',
    (text) => text,
  );
  repeated(
    '--trusted-proxy <cidr>',
    "take the client's address from X-Forwarded-For if a request comes from this address or range; repeatable",
    parseProxyRange,
  );
  choice(
    '--transport-tokens <use>',
    `whether the Upload and Download RPCs need a token from GetTransportDetails (default: ${defaults.transportTokens})`,
    ['optional', 'required'],
  );

  command.optionsGroup('Cluster options:');
  choice('--meta <engine>', `metadata store; "level" is a local LevelDB (default: ${defaults.meta})`, [
    'level',
    'raft',
    'etcd',
    'postgres',
  ]);
  command.option(
    '--postgres <url>',
    'postgres://USER@HOST:PORT/DATABASE, or with several HOST:PORT separated by commas; PG* variables supply what it omits',
  );
  command.option('--postgres-password-file <file>', 'password for PostgreSQL; read again for each connection');
  command.option(
    '--postgres-schema <name>',
    `schema of this cluster's tables in PostgreSQL (default: ${defaults.postgresSchema})`,
  );
  option(
    '--node-id <name>',
    `unique name of this node (default: ${defaults.nodeId}; with --store and etcd or PostgreSQL, derived from the host name)`,
    parseNodeName,
  );
  choice('--role <role>', `a master votes in Raft, a data node stores replicas (default: ${defaults.role})`, [
    'master',
    'data',
    'both',
  ]);
  option(
    '--zone <name>',
    'failure domain of this node, such as its rack; replicas are placed in different zones',
    parseZone,
  );
  option(
    '--advertise <host:port>',
    'address at which other nodes reach this server, and clients too if it is an IP address; in a cluster, never that of a load balancer (default: from --listen)',
    parseAdvertised,
  );
  option(
    '--client-advertise <ip:port>',
    'address given only to clients for blob transfers, such as that of a load balancer (default: --advertise if it is an IP address, then the address that they connected to)',
    parseEndpoint,
  );
  option(
    '--peer-listen <address>',
    'listen on this address for other nodes (default: 127.0.0.1:9100)',
    parsePeerAddress,
  );
  command.option(
    '--peer-advertise <address>',
    'address that other nodes connect to; may change at a restart (default: from --peers, then --peer-listen)',
  );
  option(
    '--peers <list>',
    'initial Raft members as NAME=HOST:PORT,...; a node that is not listed joins through them; after bootstrap, used to find members that have moved',
    parseInitialMembers,
  );
  repeated('--join <address>', 'join the Raft group of the node at this peer address; repeatable', addressText);
  command.option(
    '--join-secret-file <file>',
    "copy of a member's raft/SECRET; needed to join a group that has accounts",
  );
  command.option('--peer-tls-cert <file>', 'certificate for mutual TLS between nodes (PEM, with OU=node)');
  command.option('--peer-tls-key <file>', 'private key for --peer-tls-cert');
  command.option(
    '--peer-tls-ca <file>',
    'CA that signs the certificates of all nodes; without Raft, it needs no --peer-tls-cert',
  );
  command.option('--peer-insecure', 'allow a non-loopback peer address without TLS; --insecure implies it');
  repeated('--etcd <url>', `etcd endpoint; repeatable (default: ${defaults.etcd[0]})`, (text) => text);
  command.option('--etcd-user <name>', 'log in to etcd as this user');
  command.option('--etcd-password-file <file>', 'password of --etcd-user; read again for each login');
  command.option('--etcd-ca <file>', "CA that signs etcd's certificates (PEM)");
  command.option('--etcd-cert <file>', 'client certificate for etcd (PEM)');
  command.option('--etcd-key <file>', 'private key for --etcd-cert');
  command.option('--etcd-prefix <text>', `prefix of all keys in etcd (default: ${defaults.etcdPrefix})`);

  command.optionsGroup('Tuning options:');
  option(
    '--workers <count>',
    'worker threads for connections and transfers; 0 uses only the main thread (default: CPU count or quota, less one in a cache or with replicas, at most 4 and one per 512MiB of a memory limit; 0 with one CPU or --upstream)',
    (text) => parseCount(text, 'the count'),
  );
  option(
    '--negotiate-concurrency <count>',
    'concurrent lookups per query for missing blobs (default: CPU count)',
    positive,
  );
  option('--recommended-concurrency <count>', 'concurrent transfers recommended to clients (default: 32)', positive);
  command.option(
    '--no-fast-path',
    'disable the RPC fast path; the slower general handler serves uploads and downloads',
  );
  choice('--http2 <kind>', "HTTP/2 implementation: Cairn's own, or Node's, which is slower (default: own)", [
    'own',
    'node',
  ]);
}

/** Builds the configuration from the flags and the configuration file. Exits the process if they are invalid. */
export function configOf(command: Command): ServerConfig {
  const { config: file } = command.opts<{ config?: string }>();
  try {
    if (file !== undefined) applyConfigFile(command, file);
    expandCacheFlag(command);
    return readFlags(command.opts<ServeFlags>());
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    process.stderr.write(`cairn: ${error.message}\n`);
    process.exit(exitCodes.usage);
  }
}

function readFlags(flags: ServeFlags): ServerConfig {
  const { corsOrigin, allowHost, drainSeconds: seconds, slowCalls, indexMemory, gateway, allowRegistration } = flags;
  const { store, cacheSize, maxSize, maxBlobSize, keep, whenFull, coldAfter, tlsCert, tlsKey, tlsClientCa } = flags;
  const raft = raftConfig(flags);
  const ofTier = upstreamSettings(flags, process.env);
  if ((tlsCert === undefined) !== (tlsKey === undefined) || (tlsClientCa !== undefined && tlsCert === undefined)) {
    throw new CairnError('invalid_argument', 'TLS needs both --tls-cert and --tls-key');
  }
  const { tlsClientAccount: clientAccount } = flags;
  if (clientAccount !== undefined && tlsClientCa === undefined) {
    throw new CairnError('invalid_argument', '--tls-client-account needs --tls-client-ca');
  }
  if (
    (flags.postgres ?? flags.postgresSchema ?? flags.postgresPasswordFile) !== undefined &&
    flags.meta !== 'postgres'
  ) {
    throw new CairnError(
      'invalid_argument',
      '--postgres, --postgres-schema and --postgres-password-file need --meta postgres',
    );
  }
  if (flags.outageGrace !== undefined && !engineOf({ meta: flags.meta ?? 'level' }).isExternal) {
    throw new CairnError('invalid_argument', '--outage-grace needs --meta etcd or --meta postgres');
  }
  if (flags.keepDeleted !== undefined && store === undefined) {
    throw new CairnError('invalid_argument', '--keep-deleted needs --store');
  }
  if (maxSize !== undefined && maxSize < gcLimits.plausibleCacheBytesMin) {
    throw new CairnError('invalid_argument', '--cache or --max-size must be at least 1MiB: add a unit, as in 50GiB');
  }
  if (flags.evictExisting && maxSize === undefined) {
    throw new CairnError('invalid_argument', '--evict-existing needs --cache or --max-size');
  }
  if (keep !== undefined && maxSize === undefined) {
    throw new CairnError('invalid_argument', '--keep needs --max-size: without it, blobs stay until they are deleted');
  }
  if (whenFull !== undefined && maxSize === undefined) {
    throw new CairnError('invalid_argument', '--when-full needs --max-size: without it, nothing is evicted');
  }
  if (maxBlobSize !== undefined && maxSize === undefined) {
    throw new CairnError(
      'invalid_argument',
      '--max-blob-size needs --cache or --max-size: without them, nothing is evicted',
    );
  }
  if (maxBlobSize !== undefined && maxBlobSize < storeLimits.packedBlobBytesMax) {
    throw new CairnError('invalid_argument', '--max-blob-size must be at least 64KiB: add a unit, as in 500MiB');
  }
  if (flags.scrubInterval !== undefined && store === undefined) {
    throw new CairnError('invalid_argument', '--scrub-interval needs --store: a disk is scrubbed every four weeks');
  }
  if ((flags.scrubInterval ?? Number.POSITIVE_INFINITY) < parseDuration('1h')) {
    throw new CairnError('invalid_argument', '--scrub-interval must be at least 1h');
  }
  if (flags.commitWindow !== undefined && store === undefined) {
    throw new CairnError('invalid_argument', '--commit-window needs --store: it saves requests to a bucket');
  }
  if (cacheSize !== undefined && store === undefined) {
    throw new CairnError(
      'invalid_argument',
      '--cache-size needs --store: without it, all blobs are on the local disk (for a build cache, use --cache)',
    );
  }
  const hasReplicas = store === undefined && (flags.meta ?? 'level') !== 'level';
  const config = serverConfig({
    ...defaultsWithin(readContainerLimits(), maxSize !== undefined || hasReplicas),
    openTelemetry: openTelemetryIn(process.env),
    // On a terminal, `serve` prints its own startup lines, so the log needs to show only problems.
    ...(isatty(process.stderr.fd) && { logLevel: 'warn' }),
    ...settingsAmong(flags),
    raft,
    ...(allowRegistration && { registrationRole: allowRegistration }),
    ...(flags.oidc !== undefined && { issuers: readOidcFile(flags.oidc) }),
    ...(tlsCert && tlsKey && { tls: { cert: tlsCert, key: tlsKey, clientCa: tlsClientCa, clientAccount } }),
    ...(gateway && { gateways: gateway }),
    ...(flags.s3Writes && { s3Writes: true }),
    ...(corsOrigin && { corsOrigins: corsOrigin }),
    ...(allowHost && { allowedHosts: allowHost }),
    ...(flags.trustedProxy && { trustedProxies: flags.trustedProxy }),
    ...(maxSize !== undefined && {
      cache: {
        bytesMax: maxSize,
        keepSeconds: keep ?? defaultKeepSeconds,
        whenFull,
        blobBytesMax: maxBlobSize,
        evictsExisting: flags.evictExisting,
      },
    }),
    ...(store !== undefined && {
      bucket: {
        url: store,
        cacheBytesMax: cacheSize ?? defaultCacheBytes,
        scrubIntervalSeconds: flags.scrubInterval,
        commitWindowMilliseconds: flags.commitWindow,
        keepDeletedSeconds: flags.keepDeleted,
      },
    }),
    ...(coldAfter !== undefined && { coldAfterSeconds: coldAfter }),
    ...(indexMemory !== undefined && { indexMemoryBytes: indexMemory }),
    ...(seconds !== undefined && { drainMilliseconds: seconds * 1000 }),
    ...(slowCalls !== undefined && { slowCallMilliseconds: slowCalls * 1000 }),
    ...(flags.outageGrace !== undefined && { outageGraceSeconds: flags.outageGrace }),
    ...ofTier,
  });
  return flags.nodeId === undefined && isStateless(config) ? { ...config, nodeId: statelessNodeId(config) } : config;
}

/** Selects the flags that are named after a setting. */
function settingsAmong(flags: ServeFlags): Partial<ServerConfig> {
  const defaults = serverConfig();
  return Object.fromEntries(Object.entries(flags).filter(([name]) => name in defaults));
}

function raftConfig(flags: RaftFlags & Partial<Pick<ServerConfig, 'meta'>>): RaftConfig {
  const { raft } = serverConfig();
  const { peerTlsCert: cert, peerTlsKey: key, peerTlsCa: ca } = flags;
  const given = [cert, key, ca].filter((file) => file !== undefined).length;
  const hasOnlyCa = given === 1 && ca !== undefined && flags.meta !== 'raft';
  if ((given === 1 || given === 2) && !hasOnlyCa) {
    const needed = 'TLS between nodes needs --peer-tls-cert, --peer-tls-key and --peer-tls-ca';
    throw new CairnError('invalid_argument', flags.meta === 'raft' ? needed : `${needed}, or the CA alone`);
  }
  return {
    listen: flags.peerListen ?? raft.listen,
    initialMembers: flags.peers ?? raft.initialMembers,
    join: flags.join ?? raft.join,
    ...(flags.joinSecretFile !== undefined && { joinSecretFile: flags.joinSecretFile }),
    advertise: flags.peerAdvertise,
    tls: cert && key && ca ? { cert, key, ca } : undefined,
    ...(hasOnlyCa && { ca }),
  };
}

/** Validates an address and returns it unchanged. */
function addressText(text: string): string {
  parsePeerAddress(text);
  return text;
}

/** Wraps a parser so that it throws commander's error type. */
function refusing(read: (value: string) => unknown): (value: string) => unknown {
  return (value) => {
    try {
      return read(value);
    } catch (error) {
      if (error instanceof InvalidArgumentError) throw error;
      throw new InvalidArgumentError(error instanceof CairnError ? error.message : String(error));
    }
  };
}

function nonEmpty(text: string): string {
  if (text === '') throw new CairnError('invalid_argument', 'it must not be empty');
  return text;
}

function drainSeconds(text: string): number {
  const seconds = parseCount(text, 'time');
  if (seconds <= drainSecondsMax) return seconds;
  throw new CairnError('invalid_argument', `it must be at most ${drainSecondsMax}`);
}

function positive(text: string): number {
  const count = parseCount(text, 'the count');
  if (count === 0) throw new CairnError('invalid_argument', 'it must be at least 1');
  return count;
}

function parseAdvertised(text: string): ServerConfig['advertise'] {
  const { host, port } = parseListenAddress(text);
  return { ip: host, port };
}

function parseEndpoint(text: string): ServerConfig['advertise'] {
  const { host, port } = parseListenAddress(text);
  if (isIP(host) === 0) throw new CairnError('invalid_argument', `${JSON.stringify(host)} is not an IP address`);
  return { ip: host, port };
}

function openTelemetryIn(variables: NodeJS.ProcessEnv): ServerConfig['openTelemetry'] {
  const ours = Object.entries(variables).flatMap(([name, value]) =>
    name.startsWith('OTEL_') && value ? [[name, value] as const] : [],
  );
  return Object.fromEntries(ours);
}
