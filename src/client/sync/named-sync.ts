// A sync that names its tree. Its blobs are stored as collectable, and a hold protects them until the name references
// them. The server names only complete trees. If a blob is collected anyway, as after a server restart that drops the
// hold, the sync runs again and uploads what is missing.

import { hostname } from 'node:os';
import { type BlobHash, hashesEqual, withheldHash } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { coversOmissions, truncateOmissions } from '../../base/names/tree-omissions.js';
import { checkMessage, unstoredMessageWarning } from '../../base/names/version-message.js';
import { nothingRemoved, type RemovedEntries } from '../../format/tree/removed-entries.js';
import { checkPath } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import { orFallBack } from '../delta/fall-back.js';
import type { DirectoryClient } from '../directory-client.js';
import type { EditedTree, NamedTree } from '../services/named-tree-client.js';
import { joinHold } from '../services/shared-holds.js';
import { directoryBytes } from './directory-bytes.js';
import { saveSyncOrigin } from './directory-origin.js';
import { refuseExposed } from './exposed-paths.js';
import type { PreviewDeps } from './preview-sync.js';
import { findRemoved, findReplaced, warnOfLostWork, warnOfOtherPart } from './replaced-version.js';
import { unfinishedIn } from './rewritten-file.js';
import { omissionsOf } from './sync-excludes.js';
import { type SyncDeps, type SyncResult, syncAndPublish } from './sync-run.js';

export interface NamedSync {
  readonly result: SyncResult & RemovedEntries;
  /** Undefined if the tree equals the last one. */
  readonly named: NamedTree | undefined;
  /** A tree on the server that has the directory, for the next run's `last`. */
  readonly storedTree: BlobHash;
}

/** A sync into a folder tries this often while others change the rest of the tree. */
const contendedRoundsCountMax = 100;

const unrecordedWarning =
  'the version does not record all that was left out (the list is too long, the name is write-once, or the server ' +
  'is older than 0.4.0), so give a checkout into another directory its own exclude patterns';

/** Does not set the name to `last` again: another client may have pointed it to a different tree since. */
export async function syncWithName(deps: SyncDeps, name: string, last: BlobHash | undefined): Promise<NamedSync> {
  const { client, signal, excludes, followsLinks, into } = deps;
  checkMessage(deps.message);
  if (into !== undefined) checkPath(into);
  const names = await client.namedTrees();
  const measure = async () =>
    (await directoryBytes(deps.directory, { isExcluded: excludes?.isExcluded, followsLinks, signal })) +
    (await bytesBeside(deps, name));
  await names.checkQuota(name, measure, { signal });
  let unchangedRoundsCount = 0;
  for (let before: NamedTree | undefined, round = 1; ; round++) {
    const { latest, expectedVersion } = await findReplaced(deps, name);
    // With `ifUnmoved`, a version that has changed another folder only makes the sync try again.
    if (latest?.version === before?.version || into === undefined) unchangedRoundsCount++;
    before = latest;
    if (round === 1 && last === undefined) await checkBefore(deps, latest);
    const release = await holdParts(client, signal);
    let isNaming = false;
    try {
      const unfinishedPaths = relativeTo(into, await unfinishedIn(deps, latest));
      const { result, ...stored } = await syncAndPublish(
        { ...deps, name, unfinishedPaths, asParts: true },
        async (result) => {
          isNaming = true;
          const isOld = last !== undefined && hashesEqual(last, result.tree);
          const named = isOld ? undefined : await setName({ ...deps, expectedVersion }, name, result);
          const whole = named?.tree ?? deps.last ?? withheldHash;
          return { result, named, storedTree: hashesEqual(whole, withheldHash) ? result.tree : whole };
        },
      );
      const removed =
        stored.named === undefined ? nothingRemoved : await reportReplaced(deps, stored.named, latest, result.tree);
      return { result: { ...result, ...removed }, ...stored };
    } catch (error) {
      // The root itself may be what is missing.
      const isIncomplete = isNaming && ['failed_precondition', 'not_found'].includes(errorCode(error));
      const mayHelp = isIncomplete && !['too_many_removed', 'excluded_entry'].includes(errorReason(error) ?? '');
      if (!mayHelp || unchangedRoundsCount >= clientLimits.syncRoundsCountMax || round === contendedRoundsCountMax)
        throw error;
    } finally {
      release();
    }
  }
}

/** The size of the files that a sync into a folder keeps, as far as the caller may know it. */
async function bytesBeside({ client, signal, into }: SyncDeps, name: string): Promise<number> {
  if (into === undefined) return 0;
  const measure = async () => {
    const { tree, fileBytes } = await (await client.namedTrees()).find(name, { signal });
    let bytes = fileBytes;
    for await (const item of (await TreeReader.open(treeSource(client, signal), tree)).items({ path: into }))
      if (item.kind === 'file') bytes -= item.digest.size;
    return bytes;
  };
  return (await orFallBack(measure(), signal)) ?? 0;
}

/** The warnings and refusals that precede an upload. `latest` is undefined if the sync has no version to compare with. */
export async function checkBefore(deps: PreviewDeps, latest: NamedTree | undefined): Promise<void> {
  if (latest !== undefined) warnOfOtherPart(deps, latest);
  await refuseExposed(deps, latest);
}

function relativeTo(folder: string | undefined, paths: ReadonlySet<string>): ReadonlySet<string> {
  if (folder === undefined) return paths;
  return new Set(
    [...paths].filter((path) => path.startsWith(`${folder}/`)).map((path) => path.slice(folder.length + 1)),
  );
}

async function setName(deps: SyncDeps, name: string, result: SyncResult): Promise<NamedTree | EditedTree> {
  const { client, signal, expectedVersion, excludes, into, maxRemoved, message, onWarning } = deps;
  const omitted = omissionsOf(excludes, result);
  const options = { host: hostname(), omissions: truncateOmissions(omitted), expectedVersion, message, signal };
  const names = await client.namedTrees();
  const named: NamedTree | EditedTree =
    into === undefined && maxRemoved === undefined
      ? await names.set(name, result.tree, options)
      : await names.replace(name, into ?? '', result.tree, { sourcePath: into, maxRemoved, ...options });
  const isRecorded = coversOmissions(into === undefined ? named.omissions : options.omissions, omitted);
  if (!isRecorded || ('isAdded' in named && named.hasDroppedOmissions)) onWarning(name, unrecordedWarning);
  if (message && named.message !== message && !('isAdded' in named && named.isAdded))
    onWarning(name, unstoredMessageWarning);
  return named;
}

/** `latest` is the version from before the sync. */
async function reportReplaced(
  deps: SyncDeps,
  named: NamedTree | EditedTree,
  latest: NamedTree | undefined,
  syncedTree: BlobHash,
): Promise<RemovedEntries> {
  const { client, signal, directory, into } = deps;
  const { name, version, tree } = named;
  let replaced = latest?.version === version ? undefined : latest;
  // Another client has added a version meanwhile.
  if (version > (latest?.version ?? 0) + 1) {
    replaced = await (await client.namedTrees()).find(`${name}@${version - 1}`, { signal }).catch(() => latest);
  }
  if (replaced !== undefined) await warnOfLostWork(deps, replaced);
  const known = hashesEqual(tree, withheldHash) ? undefined : tree;
  saveSyncOrigin(directory, { name, version, folder: into ?? '', tree: known, syncedTree });
  if ('isAdded' in named) return { removed: named.removed, removedPaths: named.removedPaths };
  return replaced === undefined ? nothingRemoved : findRemoved(deps, replaced, tree);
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
