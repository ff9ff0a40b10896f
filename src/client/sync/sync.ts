// The library's `sync`: one sync run. It shares the stat cache and the directory's record with the command.

import { formatPath } from '../../base/text/escape-controls.js';
import { nothingRemoved, type RemovedEntries } from '../../format/tree/removed-entries.js';
import {
  arrayArgument,
  checkOptionNames,
  countArgument,
  folderArgument,
  type HashInput,
  pathArgument,
  stringArgument,
  wrongArgument,
  wrongType,
} from '../arguments.js';
import { type DirectoryOptions, progressOf } from '../local/directory-options.js';
import { refuseExposed } from './exposed-paths.js';
import { withIgnoreFiles } from './ignore-file.js';
import { syncWithName } from './named-sync.js';
import { realDirectory } from './real-directory.js';
import { saveOmissions } from './saved-omissions.js';
import { statCachePath } from './stat-cache.js';
import { omissionsOf } from './sync-excludes.js';
import { SyncReader } from './sync-reader.js';
import { type SyncDeps, type SyncResult, syncDirectory } from './sync-run.js';

export interface SyncOptions extends DirectoryOptions {
  /** Stores the tree as the next version of this name. Its blobs are collected once no version needs them. */
  readonly name?: string | undefined;
  /** Compare-and-swap: throws `failed_precondition` unless this is the latest version of `name`. 0 requires a new name. */
  readonly expectedVersion?: number | undefined;
  /** Throws `failed_precondition` if others have changed `name`, or its folder `into`, since the directory's last checkout or sync. */
  readonly ifUnmoved?: boolean | undefined;
  /** Allows the version to drop the edits of others, and to empty or halve what it replaces. */
  readonly replace?: boolean | undefined;
  /** Replaces only this folder of the latest version of `name`, and keeps the rest. */
  readonly into?: string | undefined;
  /** Throws `failed_precondition` if the new version would lack more entries of the one before. */
  readonly maxRemoved?: number | undefined;
  /** Why the version exists, in at most 4 KiB. */
  readonly message?: string | undefined;
  /** The base tree for deltas; by default the latest version of `name`, or the directory's last sync or checkout. */
  readonly like?: HashInput | undefined;
  /** Records modification times, which a checkout restores. This changes the digest. */
  readonly times?: boolean | undefined;
  /** `false` hashes every file, even if it appears unchanged since the last sync. */
  readonly cache?: boolean | undefined;
  /** The minimum number of durable replicas of each blob. */
  readonly copiesMin?: number | undefined;
}

/** With `into`, `tree` is that of the whole version, or zeros for a caller that may not read it. */
export interface SyncedTree extends SyncResult, RemovedEntries {
  /** The version of `name`, if one was given. */
  readonly version: number | undefined;
}

export async function sync(
  given: Pick<SyncDeps, 'client' | 'clock' | 'signal' | 'like'>,
  path: string,
  options: SyncOptions,
): Promise<SyncedTree> {
  checkOptionNames(options, {
    name: true,
    expectedVersion: true,
    ifUnmoved: true,
    replace: true,
    into: true,
    maxRemoved: true,
    message: true,
    like: true,
    times: true,
    cache: true,
    copiesMin: true,
    exclude: true,
    signal: true,
    onProblem: true,
    onWarning: true,
    onProgress: true,
    onReused: true,
  });
  const { name, expectedVersion, times, copiesMin, cache = true, onReused, onWarning } = options;
  if (
    expectedVersion !== undefined &&
    (name === undefined || !Number.isSafeInteger(expectedVersion) || expectedVersion < 0)
  ) {
    throw wrongArgument('expectedVersion', 'must be a version number, and needs a name');
  }
  const directory = realDirectory(pathArgument(path, 'directory'));
  const version = versionOptions(options);
  const patterns = arrayArgument(options.exclude ?? [], 'exclude', stringArgument);
  const excludes = await withIgnoreFiles({ ...given, directory, name, into: version.into }, patterns);
  const failed = new AbortController();
  const signal = AbortSignal.any([given.signal, failed.signal]);
  const reader = new SyncReader();
  const deps: SyncDeps = {
    ...given,
    ...progressOf(options),
    ...version,
    signal,
    reader,
    directory,
    times,
    expectedVersion,
    copiesMin,
    onReused,
    memory: cache ? statCachePath(directory) : undefined,
    excludes,
    onProblem: options.onProblem ?? ((_, error) => failed.abort(error)),
    onWarning: (_, message) => onWarning?.(message),
    onChanged: (file) => onWarning?.(`${formatPath(file)} changed while it was read; what was read is stored`),
  };
  let synced: SyncedTree;
  try {
    synced = await run(deps, name);
  } finally {
    await reader.close();
    // The problem replaces the `canceled` that it caused, or the result of a run that had nothing left to cancel.
    failed.signal.throwIfAborted();
  }
  await saveOmissions(directory, omissionsOf(excludes, synced), (message) => onWarning?.(message));
  return synced;
}

function versionOptions(
  options: SyncOptions,
): Pick<SyncDeps, 'ifUnmoved' | 'replace' | 'into' | 'maxRemoved' | 'message'> {
  const { name, expectedVersion, ifUnmoved, replace, into, maxRemoved, message } = options;
  for (const option of ['ifUnmoved', 'replace', 'into', 'maxRemoved', 'message'] as const)
    if (name === undefined && options[option] !== undefined) throw wrongArgument(option, 'needs a name');
  if (ifUnmoved && expectedVersion !== undefined) throw wrongArgument('ifUnmoved', 'excludes expectedVersion');
  if (typeof (replace ?? false) !== 'boolean') throw wrongType('replace', 'a boolean', replace);
  return {
    ifUnmoved,
    replace,
    into: into === undefined ? undefined : folderArgument(into, 'into'),
    maxRemoved: maxRemoved === undefined ? undefined : countArgument(maxRemoved, 'maxRemoved'),
    message: message === undefined ? undefined : stringArgument(message, 'message'),
  };
}

async function run(deps: SyncDeps, name: string | undefined): Promise<SyncedTree> {
  if (name === undefined) {
    await refuseExposed(deps, undefined);
    return { ...(await syncDirectory(deps)), ...nothingRemoved, version: undefined };
  }
  const { result, named } = await syncWithName(deps, stringArgument(name, 'name'), undefined);
  return { ...result, tree: named?.tree ?? result.tree, version: named?.version };
}
