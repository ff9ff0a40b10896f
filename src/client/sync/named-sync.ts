// A sync that names its tree. Its blobs are stored as collectable, and a hold protects them until the name references
// them. The server names only complete trees. If a blob is collected anyway, as after a server restart that drops the
// hold, the sync runs again and uploads what is missing.

import { hostname } from 'node:os';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { coversOmissions, truncateOmissions } from '../../base/names/tree-omissions.js';
import type { DirectoryClient } from '../directory-client.js';
import type { NamedTree } from '../services/named-tree-client.js';
import { joinHold } from '../services/shared-holds.js';
import { directoryBytes } from './directory-bytes.js';
import { saveOrigin } from './directory-origin.js';
import {
  latestVersion,
  nothingRemoved,
  type RemovedEntries,
  removedEntries,
  warnOfLostWork,
} from './replaced-version.js';
import { unfinishedIn } from './rewritten-file.js';
import { omissionsOf } from './sync-excludes.js';
import { type SyncDeps, type SyncResult, syncAndPublish } from './sync-run.js';

export interface NamedSync {
  readonly result: SyncResult & RemovedEntries;
  /** Undefined if the tree equals the last one. */
  readonly named: NamedTree | undefined;
}

const unrecordedWarning =
  'the version does not record all that was left out (the list is too long, the name is write-once, or the server ' +
  'is older than 0.4.0), so give a checkout into another directory its own exclude patterns';

/** Does not set the name to `last` again: another client may have pointed it to a different tree since. */
export async function syncWithName(deps: SyncDeps, name: string, last: BlobHash | undefined): Promise<NamedSync> {
  const { client, signal, excludes, followsLinks } = deps;
  const names = await client.namedTrees();
  const measure = () => directoryBytes(deps.directory, { isExcluded: excludes?.isExcluded, followsLinks, signal });
  await names.checkQuota(name, measure, { signal });
  for (let round = 1; ; round++) {
    const latest = await latestVersion(deps, name);
    const release = await holdParts(client, signal);
    let isNaming = false;
    try {
      const unfinishedPaths = await unfinishedIn(deps, latest);
      const { result, named } = await syncAndPublish(
        { ...deps, name, unfinishedPaths, asParts: true },
        async (result) => {
          isNaming = true;
          const isOld = last !== undefined && hashesEqual(last, result.tree);
          return { result, named: isOld ? undefined : await setName(deps, name, result) };
        },
      );
      const removed = named === undefined ? nothingRemoved : await reportReplaced(deps, named, latest);
      return { result: { ...result, ...removed }, named };
    } catch (error) {
      // The root itself may be what is missing.
      const isIncomplete = isNaming && ['failed_precondition', 'not_found'].includes(errorCode(error));
      if (!isIncomplete || round === clientLimits.syncRoundsCountMax) throw error;
    } finally {
      release();
    }
  }
}

async function setName(deps: SyncDeps, name: string, result: SyncResult): Promise<NamedTree> {
  const { client, signal, expectedVersion, excludes } = deps;
  const omitted = omissionsOf(excludes, result);
  const options = { host: hostname(), omissions: truncateOmissions(omitted), expectedVersion, signal };
  const named = await (await client.namedTrees()).set(name, result.tree, options);
  if (!coversOmissions(named.omissions, omitted)) deps.onWarning(name, unrecordedWarning);
  return named;
}

/** `latest` is the version from before the sync. */
async function reportReplaced(
  deps: SyncDeps,
  named: NamedTree,
  latest: NamedTree | undefined,
): Promise<RemovedEntries> {
  const { client, signal, directory } = deps;
  const { name, version, tree } = named;
  let replaced = latest?.version === version ? undefined : latest;
  // Another client has added a version meanwhile.
  if (version > (latest?.version ?? 0) + 1) {
    replaced = await (await client.namedTrees()).find(`${name}@${version - 1}`, { signal }).catch(() => latest);
  }
  if (replaced !== undefined) warnOfLostWork(deps, replaced);
  saveOrigin(directory, named, false);
  return replaced === undefined ? nothingRemoved : removedEntries(deps, replaced, tree);
}

async function holdParts(client: DirectoryClient, signal: AbortSignal): Promise<() => void> {
  try {
    return await joinHold(client, signal);
  } catch (error) {
    // An older server without collectable blobs.
    if (errorCode(error) === 'unimplemented') return () => {};
    throw error;
  }
}
