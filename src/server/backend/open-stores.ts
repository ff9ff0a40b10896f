// Opens a server's local store and metadata. Opening them needs some disk space. If the disk is full and has no
// reserve, the blob index is deleted to free space for the metadata.

import { join } from 'node:path';
import { refuseUnfinishedRestore } from '../../backup/unfinished-restore.js';
import { closingOnFailure } from '../../base/async/closers.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { Tracer } from '../../base/monitoring/tracer.js';
import { commandName } from '../../base/node/command-name.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { Quota } from '../../base/store/quota.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { textKey } from '../../meta/keys.js';
import { refuseWithoutBucket } from '../../store/bucket/format/store-id.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { lateIndexHome } from '../../store/cas/rows/late-index.js';
import { generationsPrefix } from '../../store/replicated/placement/store-generation.js';
import { accountsMarkFile } from '../../store/trust/accounts-mark.js';
import { isProgressInStep, trackProgress } from '../../store/trust/metadata-progress.js';
import { NamesMark } from '../../store/trust/names-mark.js';
import { engineOf, type ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import { dataKinds } from '../data-kinds.js';
import { type DataDirectoryDeps, openDataDirectory } from './data-directory.js';
import { type MetadataDeps, type OpenedMetadata, openMetadata } from './open-metadata.js';

export interface OpenStoresDeps
  extends Pick<DataDirectoryDeps, 'logger' | 'clock' | 'random' | 'fs' | 'tasks' | 'watch'> {
  readonly config: ServerConfig;
  readonly tracer?: Tracer | undefined;
  readonly quota?: Quota | undefined;
  /** Called with a reason when a component refuses writes, and without one when it accepts them again. */
  setReadOnly(source: string, reason: ErrorCode | undefined, message?: string): void;
  /** Resolves if it has removed the metadata, so that new metadata can be created. */
  readonly onDamagedMetadata?: ((error: unknown) => Promise<void>) | undefined;
  readonly shutdownDeadline?: MetadataDeps['shutdownDeadline'];
  readonly onWaiting?: MetadataDeps['onWaiting'];
  readonly onEngineRequest?: MetadataDeps['onEngineRequest'];
}

export interface OpenedStores {
  readonly store: LocalStore;
  readonly metadata: OpenedMetadata;
}

/** Like `openStores`, but refuses a half-restored directory and detects a rollback of the metadata. */
export async function openServedStores(
  deps: OpenStoresDeps & MainRuntime,
): Promise<OpenedStores & { readonly namesMark: NamesMark }> {
  const { config, logger, tasks } = deps;
  await refuseUnfinishedRestore(config.data);
  await refuseMissingMetadata(config);
  const opened = await openStores({ ...deps, onDamagedMetadata: (error) => setAsideIfNameless(deps, error) });
  const onFailed = (err: unknown) => logger.warn({ err }, 'recording the metadata revision failed');
  try {
    const { store, metadata } = opened;
    const ownKey = engineOf(config).isExternal ? textKey(generationsPrefix + config.nodeId) : undefined;
    const namesMark = await NamesMark.open(config.data, dataKinds.namePrefixes);
    await namesMark.catchUp(metadata.kv);
    const { kv, stop } = await trackProgress({ data: config.data, kv: metadata.kv, tasks, ownKey, onFailed });
    return {
      store,
      namesMark,
      metadata: { ...metadata, kv: namesMark.guard(kv), close: () => metadata.close().finally(stop) },
    };
  } catch (error) {
    await opened.metadata.close().finally(() => opened.store.close());
    throw error;
  }
}

/** A cache that has never had names or accounts starts again with new metadata. Any other server throws the error. */
async function setAsideIfNameless({ config, logger }: OpenStoresDeps, err: unknown): Promise<void> {
  const { data, cache } = config;
  if (cache === undefined || engineOf(config).isShared || !isProgressInStep(data)) throw err;
  const { isNameless } = await NamesMark.open(data, dataKinds.namePrefixes);
  if (!isNameless || (await accountsMarkFile(data).isSet())) throw err;
  const directory = join(data, 'meta-damaged');
  logger.error({ err, directory }, 'the metadata is damaged; moving it aside, because this cache has never had names');
  await nodeFileSystem.removeDirectory(directory);
  await nodeFileSystem.rename(join(data, 'meta'), directory);
}

export async function openStores(deps: OpenStoresDeps): Promise<OpenedStores> {
  let isOpen = false;
  const opened = await open(deps).catch((err) => {
    if (errorCode(err) !== 'no_space') throw err;
    deps.logger.warn(
      { err },
      'the disk is full: starting without the index, which will be rebuilt when there is free space',
    );
    // Until there is enough space for the index, the remaining space is kept for deletions.
    const hasSpace = async () => (await diskSpaceOf(deps.config.data)).freeBytes >= storeLimits.levelOpeningBytes;
    return open(deps, (home) => lateIndexHome(home, async () => isOpen && hasSpace()));
  });
  isOpen = true;
  return opened;
}

async function open(deps: OpenStoresDeps, adaptIndex?: (home: IndexHome) => IndexHome): Promise<OpenedStores> {
  const { config, logger, clock, random, quota, fs, setReadOnly } = deps;
  const store = await openDataDirectory({
    config,
    logger,
    clock,
    random,
    tasks: deps.tasks,
    watch: deps.watch,
    quota,
    compresses: quota !== undefined && config.compressionAtRest,
    fs,
    ...(adaptIndex && { adaptIndex }),
    isOnlyCopy: !engineOf(config).isShared && quota === undefined,
    onSyncFailure: () => setReadOnly('store', 'storage'),
    onFull: (isFull) => setReadOnly('disk', isFull ? 'no_space' : undefined),
  });
  return closingOnFailure(async (closers) => {
    closers.add(() => store.close());
    const openOnce = () =>
      openMetadata({
        ...deps,
        makeSpace: () => store.makeSpace(),
        setReadOnly: (...why) => setReadOnly('metadata', ...why),
      });
    const metadata = await openOnce().catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt' || deps.onDamagedMetadata === undefined) throw error;
      return deps.onDamagedMetadata(error).then(openOnce);
    });
    closers.add(() => metadata.close());
    await refuseWithoutBucket(metadata.kv);
    return { store, metadata };
  });
}

/** The error that keeps a server from starting on a store that has lost its accounts. */
export function accountsLost({ data, meta }: Pick<ServerConfig, 'data' | 'meta'>): CairnError {
  const addAdmin = `${commandName()} user add NAME --role admin`;
  const remedy = engineOf({ meta }).isShared
    ? `check the flags that name the metadata, restore it, or start on loopback with --require-accounts and run \`${addAdmin}\``
    : `check --meta, put ${data}/meta back, restore a backup, or create a new admin with \`${addAdmin} --data ${data}\``;
  const message = `this store had accounts, but its metadata has none, so the server would admit every caller: ${remedy}`;
  return new CairnError('failed_precondition', message);
}

/** Fails before the server creates new metadata, which would be in the way when an operator puts the old one back. */
async function refuseMissingMetadata(config: ServerConfig): Promise<void> {
  const { data, raft, requireAccounts } = config;
  const { isShared, isExternal } = engineOf(config);
  const isOnlyCopy = !isShared || (!isExternal && raft.join.length === 0 && raft.initialMembers.length <= 1);
  if (!isOnlyCopy || requireAccounts) return;
  const hasMetadata = (await nodeFileSystem.list(data)).some((name) => name === 'meta' || name === 'raft');
  if (!hasMetadata && (await accountsMarkFile(data).isSet())) throw accountsLost(config);
}
