// Opens the metadata with the engine that the configuration names.

import { join } from 'node:path';
import type { ServingState } from '../../api/common/serving-state.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import type { EngineObserver } from '../../base/monitoring/engine-request.js';
import { type FileWatch, filesAreDisplaced } from '../../base/monitoring/file-watch.js';
import type { Tracer } from '../../base/monitoring/tracer.js';
import { type Random, systemRandom } from '../../base/random.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { convertToCluster } from '../../cluster/convert-to-cluster.js';
import type { LevelDbOptions } from '../../lib/leveldb/level-db.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { warnIfOpen } from '../../lib/log/private-directory.js';
import { compactRegularly } from '../../meta/compact-regularly.js';
import { EtcdKv } from '../../meta/etcd/etcd-kv.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { LevelKv } from '../../meta/level-kv.js';
import type { Members } from '../../meta/raft/members.js';
import { refusingKv } from '../../meta/refusing-kv.js';
import { tracedKv } from '../../meta/traced-kv.js';
import { refuseDamagedAtStart } from '../../store/trust/checked-tables.js';
import { knownMetadataFile } from '../../store/trust/known-metadata.js';
import type { CertificateFiles } from '../config/certificate-files.js';
import { checkEtcdPrefix } from '../config/check-etcd-prefix.js';
import type { ServerConfig } from '../config/config.js';
import { type EtcdAccessConfig, etcdAccess } from '../config/etcd-access.js';
import type { createLogger } from '../config/logger.js';
import { type OpenedPeerTls, openPeerTls } from '../config/peer-tls.js';
import { readPasswordFile } from '../config/read-pem.js';
import { newTaskRunner } from '../config/runtime.js';
import type { Finding, HealthCheck } from '../health/health-monitor.js';
import { etcdCheck, ownFaultFinding, postgresCheck, quorumCheck } from '../health/metadata-checks.js';
import { type RaftThread, type RaftThreadDeps, startRaftThread } from '../threads/raft-thread.js';
import { type Rollback, rollbackOf, rowKindOf } from './rollback.js';

type Logger = ReturnType<typeof createLogger>;

export interface MetadataDeps extends EngineObserver {
  readonly config: EtcdAccessConfig &
    Pick<
      ServerConfig,
      | 'data'
      | 'nodeId'
      | 'role'
      | 'meta'
      | 'raft'
      | 'etcd'
      | 'etcdPrefix'
      | 'postgres'
      | 'postgresSchema'
      | 'postgresPasswordFile'
    >;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Default: a runner of its own. */
  readonly tasks?: TaskRunner | undefined;
  readonly tracer?: Tracer | undefined;
  /** Watches the files of local metadata. After any finding, all transactions are refused. */
  readonly watch?: FileWatch | undefined;
  /** Interrupts the calls that wait for other machines: see `ShutdownDeadline`. */
  readonly shutdownDeadline?: AbortSignal | undefined;
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** Called with a reason when the local metadata refuses writes, and without one when it accepts them again. */
  readonly setReadOnly?: ((reason: ErrorCode | undefined, message?: string) => void) | undefined;
  /** While a Raft group has no leader, called repeatedly with the unresponsive peers; then with an empty list. */
  readonly onWaiting?: ((peers: readonly string[], fault?: Finding) => void) | undefined;
}

export interface OpenedMetadata {
  readonly kv: KvStore;
  /** The members of the Raft group; undefined for other engines. */
  readonly members: Members | undefined;
  /** Set for a Raft group. Whether a node of another group responds at the peer address of this member. */
  readonly isInOtherGroup?: ((name: string) => Promise<boolean>) | undefined;
  /** Set for a Raft group. */
  readonly unreachedPeers?: RaftThread['unreachedPeers'] | undefined;
  /** Set for a Raft group. */
  readonly changedKeys?: RaftThread['changedKeys'] | undefined;
  /** Set for a Raft group with mutual TLS. */
  readonly peerCertificates?: Pick<CertificateFiles, 'validity' | 'hasFailed' | 'reload'> | undefined;
  /** Resolves when the database has lost commits, and `kv` is unusable. Only PostgreSQL detects that. */
  readonly rolledBack?: Promise<Rollback> | undefined;
  /** Set together with `rolledBack`: where the metadata is. */
  readonly location?: string | undefined;
  /** Returns the LevelDB directories that hold metadata on this machine. */
  directories(): Promise<string[]>;
  healthChecks(deps: EngineCheckDeps): Promise<HealthCheck[]>;
  close(): Promise<void>;
}

interface EngineCheckDeps {
  /** The metadata as the server uses it, with all decorators. */
  readonly kv: KvStore;
  readonly rows: FollowedRows;
  readonly serving: ServingState;
  readonly random: Random;
}

type OpenedEngine = Omit<OpenedMetadata, 'close'>;

/** This process must hold the lock of the data directory. */
export async function openMetadata(deps: MetadataDeps): Promise<OpenedMetadata> {
  const { config, logger, clock, makeSpace, setReadOnly = () => {} } = deps;
  if (config.meta === 'etcd') return openEtcd(deps);
  for (const name of ['meta', 'raft']) await warnIfOpen(logger, join(config.data, name));
  const onTrouble = (err: CairnError | undefined) => {
    setReadOnly(err?.code);
    if (err === undefined) logger.info('the metadata accepts writes again');
    else logger.error({ err }, 'a metadata write failed; the database will be reopened before the next write');
  };
  const engines = {
    raft: openGroup,
    postgres: openPostgres,
    level: () => openLocal(config, { clock, makeSpace, onTrouble, watch: deps.watch }),
  };
  const engine = await engines[config.meta](deps);
  const { kv } = engine;
  const compacting = compactRegularly(kv, deps.tasks ?? newTaskRunner(deps));
  return {
    ...engine,
    kv: decorated(kv, deps),
    async close() {
      // Closing the engine fails a compaction that waits for a quorum.
      await Promise.all([compacting.close(), kv.close()]);
    },
  };
}

function atDeadline({ shutdownDeadline }: MetadataDeps, disconnect: () => Promise<void>): void {
  // Closing the metadata later reports a failure.
  shutdownDeadline?.addEventListener('abort', () => void disconnect().catch(() => {}));
}

/** A name must not be committed while the blobs that it references may be in a deleted log, whichever engine has the names. */
function decorated(kv: KvStore, { tracer, watch }: MetadataDeps): KvStore {
  return tracedKv(
    watch === undefined ? kv : refusingKv(kv, () => (watch.isDisplaced ? filesAreDisplaced() : undefined)),
    tracer,
  );
}

/** Cairn does not compact etcd's history: other programs may use it, so that is left to its operators. */
async function openEtcd(deps: MetadataDeps): Promise<OpenedMetadata> {
  const { config, clock, onEngineRequest } = deps;
  const etcd = new EtcdKv({
    endpoints: config.etcd,
    prefix: config.etcdPrefix,
    clock,
    access: { ...etcdAccess(config), onEngineRequest },
  });
  try {
    await checkEtcdPrefix(etcd, deps);
    await refuseEmptyEngine(config, etcd);
  } catch (error) {
    await etcd.close();
    throw error;
  }
  atDeadline(deps, () => etcd.close());
  return {
    kv: decorated(etcd, deps),
    members: undefined,
    directories: async () => [],
    healthChecks: async ({ kv, rows, serving, random }) => [
      quorumCheck('etcd', rows, serving),
      etcdCheck(kv, rows, await ensureClusterId(kv, random)),
    ],
    close: () => etcd.close(),
  };
}

async function openPostgres(deps: MetadataDeps): Promise<OpenedEngine> {
  const { config, clock, onEngineRequest } = deps;
  // Other deployments need not load the driver.
  const { PostgresKv } = await import('../../meta/postgres/postgres-kv.js');
  const { postgres: url, postgresSchema: schema, postgresPasswordFile: file } = config;
  const readPassword = file === undefined ? undefined : () => readPasswordFile(file);
  // A database that asks for no password today must not hide a wrong path.
  readPassword?.();
  const kv = await PostgresKv.open({
    url,
    schema,
    variables: process.env,
    readPassword,
    kindOf: rowKindOf,
    isHeartbeat: (key) => rowKindOf(key) === 'liveness',
    clock,
    random: systemRandom,
    onEngineRequest,
  });
  try {
    await refuseEmptyEngine(config, kv);
  } catch (error) {
    await kv.close();
    throw error;
  }
  atDeadline(deps, () => kv.disconnect());
  return {
    kv,
    members: undefined,
    location: kv.location,
    rolledBack: kv.rolledBack.then((error) => rollbackOf(error, kv)),
    directories: async () => [],
    healthChecks: async ({ rows }) => [postgresCheck(kv, rows)],
  };
}

async function openLocal({ data, nodeId, role }: MetadataDeps['config'], level: LevelDbOptions): Promise<OpenedEngine> {
  if (role === 'data') {
    throw new CairnError(
      'invalid_argument',
      'a data node has no metadata of its own: join a Raft group, or use etcd or PostgreSQL',
    );
  }
  const directory = join(data, 'meta');
  if (await isRaftDirectory(data)) {
    throw new CairnError(
      'failed_precondition',
      `the metadata of ${data} belongs to a Raft group: pass --meta raft; moving ${join(data, 'raft')} away would start it without any names or accounts`,
    );
  }
  await refuseDamagedAtStart(directory, knownMetadataFile(data));
  const kv = await LevelKv.open({ directory, nodeId, level });
  return { kv, members: undefined, directories: async () => [directory], healthChecks: async () => [] };
}

/** Whether the directory has Raft state and no single-server metadata. */
export async function isRaftDirectory(data: string): Promise<boolean> {
  return !(await hasLocal(data)) && (await nodeFileSystem.list(join(data, 'raft/state'))).length > 0;
}

/** Whether the directory has single-server metadata (`meta/`) that no Raft group has taken over. */
async function hasLocal(data: string): Promise<boolean> {
  return (await nodeFileSystem.list(data)).includes('meta');
}

/** Throws `failed_precondition` if the directory has metadata and the engine has none: all names would appear to be lost. */
async function refuseEmptyEngine({ data, meta }: MetadataDeps['config'], kv: KvStore): Promise<void> {
  if (!(await hasLocal(data))) return;
  if ((await kv.range(prefixRange(textKey('')), { limit: 1 })).items.length > 0) return;
  throw new CairnError(
    'failed_precondition',
    `${meta} has no metadata yet, and the metadata in ${data} would be ignored: start with --meta level and save it with ` +
      `\`cairn meta export\`, move ${join(data, 'meta')} away, then start with --meta ${meta} and run \`cairn meta import\``,
  );
}

async function openGroup(deps: MetadataDeps): Promise<OpenedEngine> {
  const { tls: paths } = deps.config.raft;
  const tls = paths && (await openPeerTls(paths, deps));
  try {
    return await joinGroup(deps, tls);
  } catch (error) {
    tls?.files.close();
    throw error;
  }
}

async function joinGroup(deps: MetadataDeps, tls: OpenedPeerTls | undefined): Promise<OpenedEngine> {
  const { logger, clock, makeSpace, setReadOnly = () => {}, onWaiting } = deps;
  const { data, nodeId, role, raft } = deps.config;
  const self = raft.initialMembers.find(({ name }) => name === nodeId);
  // A cluster then grows with the configuration file of its first nodes.
  const [initialMembers, others] = self === undefined ? [[], raft.initialMembers] : [raft.initialMembers, []];
  const [{ listen }, addresses] = [raft, [...new Set([...raft.join, ...others.map(({ address }) => address)])]];
  if (others.length > 0 && (await hasLocal(data)))
    throw new CairnError('invalid_argument', `node ${nodeId} has metadata of its own, but is not listed in --peers`);
  if (others.length > 0 && !(await isRaftDirectory(data)))
    logger.warn(`node ${nodeId} is not listed in --peers, so it waits for their group, and joins it`);
  const advertise = raft.advertise ?? self?.address;
  const options = {
    name: nodeId,
    listen,
    advertise,
    initialMembers: initialMembers.length > 0 ? initialMembers : [{ name: nodeId, address: advertise ?? '' }],
    join: addresses,
    joinSecretFile: raft.joinSecretFile,
    votes: role !== 'data',
    tls: tls?.initial,
  };
  const directory = join(data, 'raft');
  const state = join(directory, 'state');
  const metadata = (await hasLocal(data)) ? join(data, 'meta') : undefined;
  if (metadata !== undefined && !(await nodeFileSystem.list(state)).includes('CURRENT')) {
    // The group is about to be bootstrapped, and will take over this metadata.
    const kv = await LevelKv.open({ directory: metadata, nodeId, level: { clock, makeSpace } });
    await convertToCluster(kv).finally(() => kv.close());
  }
  const onFailed: RaftThreadDeps['onFailed'] = (failure) =>
    failure?.code === 'conflict' ? setReadOnly('conflict', failure.message) : setReadOnly('storage');
  let wrongDirectory: Finding | undefined;
  let ownFault: Finding | undefined;
  const thread = await startRaftThread({
    data: { directory, metadata, options },
    logger,
    makeSpace,
    onFailed,
    onDisplaced: (path) => deps.watch?.report(path),
    onWrongDirectory(message, advice) {
      logger.error({ advice }, message);
      wrongDirectory = {
        code: 'wrong_directory',
        state: 'failing',
        refusesWrites: true,
        refusesReads: true,
        message,
        advice,
      };
    },
    onWaiting(peers, fault) {
      ownFault = fault && ownFaultFinding(fault);
      onWaiting?.(peers, ownFault);
    },
    renewals: tls?.renewals,
  });
  atDeadline(deps, () => thread.kv.close());
  if (await hasLocal(data))
    logger.warn({ directory: metadata }, "this directory is ignored: the node uses its Raft group's metadata");
  return {
    ...thread,
    kv: { ...thread.kv, close: () => thread.kv.close().finally(() => tls?.files.close()) },
    peerCertificates: tls?.files,
    directories: async () =>
      (await nodeFileSystem.list(state)).filter((name) => /^\d+$/.test(name)).map((name) => join(state, name)),
    healthChecks: async ({ rows, serving }) => [quorumCheck('raft', rows, serving, () => wrongDirectory ?? ownFault)],
  };
}
