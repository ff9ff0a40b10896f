// The flags of `cairn serve`, from which commands for a stopped store learn, too, what its server is told.

import { isIP } from 'node:net';
import { isatty } from 'node:tty';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { defaultWorkers, type RaftConfig, type ServerConfig, serverConfig } from '../../server/config/config.js';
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
import { parseDuration } from '../command/duration.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { parseCount } from '../terminal/format.js';
import { applyConfigFile, RepeatableOption } from './config-file.js';

type Settings = { -readonly [Name in keyof ServerConfig]?: ServerConfig[Name] };

/** The flags as commander parses them: settings by the flags' names. */
interface ServeFlags
  extends Omit<
      Settings,
      | 'cache'
      | 'corsOrigins'
      | 'allowedHosts'
      | 'drainMilliseconds'
      | 'slowCallMilliseconds'
      | 'indexMemoryBytes'
      | 'gateways'
      | 'tls'
      | 'raft'
      | 'store'
      | 'bucket'
    >,
    RaftFlags {
  allowRegistration?: NonNullable<ServerConfig['registrationRole']>;
  tlsCert?: string;
  tlsKey?: string;
  tlsClientCa?: string;
  corsOrigin?: readonly string[];
  allowHost?: readonly string[];
  drainSeconds?: number;
  slowCalls?: number;
  indexMemory?: number;
  store?: string;
  cacheSize?: number;
  maxSize?: number;
  keep?: number;
  gateway?: ServerConfig['gateways'];
}

interface RaftFlags {
  peerListen?: RaftConfig['listen'];
  peerAdvertise?: string;
  peers?: RaftConfig['founders'];
  join?: readonly string[];
  joinSecretFile?: string;
  peerTlsCert?: string;
  peerTlsKey?: string;
  peerTlsCa?: string;
}

const defaultCacheBytes = 10 * 2 ** 30;
/** Bazel relies on an answer for three hours, and a build that has begun by then does until it ends. */
const defaultKeep = '4h';

/** All that can be said of a server. */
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

  command.option('--config <file>', 'a file in TOML that says what these flags say; the flags win');
  repeated(
    '--listen <address>',
    '[face=]HOST:PORT, face grpc or http; repeatable (default: 127.0.0.1:9000)',
    parseListenAddress,
  );
  option('--data <directory>', `where blobs are kept (default: ${defaults.data})`, nonEmpty);
  option(
    '--store <url>',
    'keep blobs in an object store instead, as s3://BUCKET/FOLDER; servers with the same metadata share them',
    nonEmpty,
  );
  option(
    '--cache-size <size>',
    'with --store, what was read lately may take up on this disk (default: 10GiB, at most half of what is free)',
    parseBytes,
  );
  choice('--durability <level>', `what an answered write has reached (default: ${defaults.durability})`, [
    'disk',
    'memory',
  ]);
  option(
    '--index-memory <size>',
    'memory for where blobs are, 64 bytes each; beyond it the disk is asked (default: 1GiB)',
    parseBytes,
  );
  option(
    '--max-size <size>',
    'be a cache: let blobs go that were used least lately, beyond so much (default: all stay)',
    parseBytes,
  );
  option(
    '--keep <time>',
    `with --max-size, how long blobs stay at least after a client was told of them (default: ${defaultKeep})`,
    parseDuration,
  );
  option(
    '--gateway <names>',
    'speak the protocols of build tools, too: bazel, http, turbo, nx, lfs, with commas between them, or all',
    parseGateways,
  );
  option(
    '--chunking <kind>',
    'how files are cut: fastcdc[:AVERAGE] or fixed[:SIZE] (default: fastcdc:512KiB)',
    parseChunking,
  );
  option('--advertise <ip:port>', 'where clients are sent for blobs (default: where they came in)', parseEndpoint);
  option('--node-id <name>', `what this node is called (default: ${defaults.nodeId})`, parseNodeName);
  choice('--meta <engine>', `where the metadata lives (default: ${defaults.meta})`, ['level', 'raft', 'etcd']);
  choice('--role <role>', `what this node does in its cluster (default: ${defaults.role})`, ['master', 'data', 'both']);
  option(
    '--zone <name>',
    'what fails together with this node, such as its rack: copies lie in different zones',
    parseZone,
  );
  option(
    '--peer-listen <address>',
    'where the other nodes of a raft group come in (default: 127.0.0.1:9100)',
    parsePeerAddress,
  );
  command.option(
    '--peer-advertise <address>',
    'where other members reach this node; may change at a restart (default: as in --peers, or where it listens)',
  );
  option(
    '--peers <list>',
    'NAME=HOST:PORT,… of the initial Raft members, this node included; later, where to look for members that have moved',
    parseInitialMembers,
  );
  repeated('--join <address>', 'join the raft group of the node at this address; repeatable', addressText);
  command.option('--join-secret-file <file>', 'to join a group that has accounts: a copy of raft/SECRET of a member');
  command.option('--peer-tls-cert <file>', "this node's certificate for other nodes, with OU=node, in PEM");
  command.option('--peer-tls-key <file>', 'its private key');
  command.option('--peer-tls-ca <file>', "the authority of all nodes' certificates");
  repeated('--etcd <url>', `a member of the etcd cluster; repeatable (default: ${defaults.etcd[0]})`, (text) => text);
  command.option('--etcd-prefix <text>', `what keys in etcd begin with (default: ${defaults.etcdPrefix})`);
  repeated('--cors-origin <origin>', 'let pages of this origin call; * for all; repeatable', parseOrigin);
  repeated('--allow-host <name>', 'answer to this Host on loopback too, as behind a proxy; repeatable', (text) => text);
  command.option('--insecure', 'without accounts, serve addresses other than loopback to everybody who can reach them');
  command.option('--tls-cert <file>', 'serve by TLS, with this certificate and those above it, in PEM');
  command.option('--tls-key <file>', 'its private key');
  command.option('--tls-client-ca <file>', 'let in only clients with a certificate of these authorities');
  command.addOption(
    new Option('--allow-registration [role]', 'let people make accounts for themselves (default role: reader)')
      .choices(['reader', 'writer'])
      .preset('reader'),
  );
  choice(
    '--transport-tokens <use>',
    `whether moving blobs takes a token of GetTransportDetails (default: ${defaults.transportTokens})`,
    ['optional', 'required'],
  );
  option('--negotiate-concurrency <count>', 'look-ups at once for one question (default: CPUs)', positive);
  option('--recommended-concurrency <count>', 'transfers clients are advised to run (default: CPUs)', positive);
  option(
    '--workers <count>',
    'threads that take connections and move blobs; 0: the one thread does all (default: CPUs, 4 at most)',
    (text) => parseCount(text, 'the count'),
  );
  command.option('--no-lane', 'serve uploads and downloads by the stock RPC handler, which is slower');
  command.option('--no-ui', 'leave out the page for browsers at /');
  choice('--http2 <kind>', 'who speaks HTTP/2: this program, or Node, which is slower (default: own)', ['own', 'node']);
  option('--drain-seconds <count>', 'time for calls under way when stopping (default: 10)', drainSeconds);
  const levels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'];
  choice(
    '--log-level <level>',
    `what is logged, each level with those before it (default: ${defaults.logLevel}; warn on a terminal)`,
    levels,
  );
  option(
    '--slow-calls <time>',
    'log calls that take longer, beside a second for each MiB that they move (default: 10s)',
    parseDuration,
  );
}

/** What the flags of `addServerFlags` and their file say. Ends the process if that makes no sense. */
export function configOf(command: Command): ServerConfig {
  const { config: file } = command.opts<{ config?: string }>();
  try {
    if (file !== undefined) applyConfigFile(command, file);
    const { config: _, ...flags } = command.opts<ServeFlags & { config?: string }>();
    return readFlags(flags);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    process.stderr.write(`cairn: ${error.message}\n`);
    process.exit(exitCodes.usage);
  }
}

function readFlags(flags: ServeFlags): ServerConfig {
  const {
    corsOrigin,
    allowHost,
    drainSeconds: seconds,
    slowCalls,
    indexMemory,
    store,
    cacheSize,
    maxSize,
    keep,
    gateway,
    allowRegistration,
    tlsCert,
    tlsKey,
    tlsClientCa,
    peerListen,
    peerAdvertise,
    peers,
    join,
    joinSecretFile,
    peerTlsCert,
    peerTlsKey,
    peerTlsCa,
    ...settings
  } = flags;
  const raft = raftConfig({
    peerListen,
    peerAdvertise,
    peers,
    join,
    joinSecretFile,
    peerTlsCert,
    peerTlsKey,
    peerTlsCa,
  });
  if ((tlsCert === undefined) !== (tlsKey === undefined) || (tlsClientCa !== undefined && tlsCert === undefined)) {
    throw new CairnError('invalid_argument', 'TLS needs both --tls-cert and --tls-key');
  }
  if (keep !== undefined && maxSize === undefined) {
    throw new CairnError('invalid_argument', '--keep needs --max-size: without it, blobs stay until they are deleted');
  }
  if (cacheSize !== undefined && store === undefined) {
    throw new CairnError(
      'invalid_argument',
      '--cache-size needs --store: without it, all blobs are on this disk (see --max-size)',
    );
  }
  return serverConfig({
    workers: store === undefined ? defaultWorkers() : 0,
    openTelemetry: openTelemetryIn(process.env),
    // On a terminal, lines below say that the server listens, so the log only has to tell what goes wrong.
    ...(isatty(process.stderr.fd) && { logLevel: 'warn' }),
    ...settings,
    raft,
    ...(allowRegistration && { registrationRole: allowRegistration }),
    ...(tlsCert && tlsKey && { tls: { cert: tlsCert, key: tlsKey, clientCa: tlsClientCa } }),
    ...(gateway && { gateways: gateway }),
    ...(corsOrigin && { corsOrigins: corsOrigin }),
    ...(allowHost && { allowedHosts: allowHost }),
    ...(maxSize !== undefined && {
      cache: { bytesMax: maxSize, keepSeconds: keep ?? parseDuration(defaultKeep) },
    }),
    ...(store !== undefined && { bucket: { url: store, cacheBytesMax: cacheSize ?? defaultCacheBytes } }),
    ...(indexMemory !== undefined && { indexMemoryBytes: indexMemory }),
    ...(seconds !== undefined && { drainMilliseconds: seconds * 1000 }),
    ...(slowCalls !== undefined && { slowCallMilliseconds: slowCalls * 1000 }),
  });
}

/** The settings of the raft group, with the defaults for flags that are not given. */
function raftConfig(flags: { readonly [Name in keyof RaftFlags]: RaftFlags[Name] | undefined }): RaftConfig {
  const { raft } = serverConfig();
  const { peerTlsCert: cert, peerTlsKey: key, peerTlsCa: ca } = flags;
  const given = [cert, key, ca].filter((file) => file !== undefined).length;
  if (given === 1 || given === 2) {
    throw new CairnError(
      'invalid_argument',
      'TLS between nodes needs --peer-tls-cert, --peer-tls-key and --peer-tls-ca',
    );
  }
  return {
    listen: flags.peerListen ?? raft.listen,
    founders: flags.peers ?? raft.founders,
    join: flags.join ?? raft.join,
    ...(flags.joinSecretFile !== undefined && { joinSecretFile: flags.joinSecretFile }),
    advertise: flags.peerAdvertise,
    tls: cert && key && ca ? { cert, key, ca } : undefined,
  };
}

/** Checks an address, and returns its text unchanged. */
function addressText(text: string): string {
  parsePeerAddress(text);
  return text;
}

/** Turns the errors of our own parsers into commander's. */
function refusing(read: (value: string) => unknown): (value: string) => unknown {
  return (value) => {
    try {
      return read(value);
    } catch (error) {
      throw new InvalidArgumentError(error instanceof CairnError ? error.message : String(error));
    }
  };
}

function nonEmpty(text: string): string {
  if (text === '') throw new CairnError('invalid_argument', 'it is empty');
  return text;
}

function drainSeconds(text: string): number {
  const seconds = parseCount(text, 'time');
  if (seconds <= limits.drainSecondsMax) return seconds;
  throw new CairnError('invalid_argument', `at most ${limits.drainSecondsMax}`);
}

function positive(text: string): number {
  const count = parseCount(text, 'the count');
  if (count === 0) throw new CairnError('invalid_argument', 'one at least');
  return count;
}

function parseEndpoint(text: string): ServerConfig['advertise'] {
  const { host, port } = parseListenAddress(text);
  if (isIP(host) === 0) throw new CairnError('invalid_argument', `${JSON.stringify(host)} is no IP address`);
  return { ip: host, port };
}

/** The variables by which all programs of a machine are told where to send traces. */
function openTelemetryIn(variables: NodeJS.ProcessEnv): ServerConfig['openTelemetry'] {
  const ours = Object.entries(variables).flatMap(([name, value]) =>
    name.startsWith('OTEL_') && value ? [[name, value] as const] : [],
  );
  return Object.fromEntries(ours);
}
