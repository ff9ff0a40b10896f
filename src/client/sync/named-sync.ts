// A sync that names its tree. Its blobs are stored as collectable, and a hold protects them until the name references
// them. The server names only complete trees. If a blob is collected anyway, as after a server restart that drops the
// hold, the sync runs again and uploads what is missing.

import { hostname } from 'node:os';
import { type BlobHash, hashesEqual, hashHex, withheldHash } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { coversOmissions, truncateOmissions } from '../../base/names/tree-omissions.js';
import { checkMessage, unstoredMessageWarning } from '../../base/names/version-message.js';
import { systemCode } from '../../base/node/system-error.js';
import { nothingRemoved, type RemovedEntries } from '../../format/tree/removed-entries.js';
import { checkPath, type TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { VersionGuards } from '../../format/tree/version-guards.js';
import { treeSource } from '../blobs/tree-source.js';
import { orFallBack } from '../delta/fall-back.js';
import type { EditedTree, NamedTree } from '../services/named-tree-client.js';
import { joinHold } from '../services/shared-holds.js';
import { entryOf, isRecorded, saveBase } from './directory-base.js';
import { directoryBytes } from './directory-bytes.js';
import { refuseExposed } from './exposed-paths.js';
import { findReplaced, type ReplacedVersion } from './replaced-version.js';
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

const unrecordedWarning =
  'the version does not record all that was left out (the list is too long, or the name is write-once), so give a ' +
  'checkout into another directory its own exclude patterns';

/** Does not set the name to `last` again: another client may have pointed it to a different tree since. */
export async function syncWithName(deps: SyncDeps, name: string, last: BlobHash | undefined): Promise<NamedSync> {
  const { client, signal, excludes, followsLinks, into } = deps;
  checkMessage(deps.message);
  if (into !== undefined) checkPath(into);
  const names = await client.namedTrees();
  const measure = async () =>
    (await directoryBytes(deps.directory, { isExcluded: excludes?.isExcluded, followsLinks, signal })) +
    (await bytesBeside(deps, name));
  await Promise.all([deps.replace || names.requireGuards({ signal }), names.checkQuota(name, measure, { signal })]);
  for (let round = 1; ; round++) {
    const replaced = await findReplaced(deps, name);
    const { latest } = replaced;
    const refuseNewFile = round === 1 ? await refuseExposed(deps, latest) : undefined;
    const release = await joinHold(client, signal);
    let isNaming = false;
    try {
      const unfinishedPaths = relativeTo(into, await unfinishedIn(deps, latest));
      return await syncAndPublish(
        { ...deps, name, refuseNewFile, unfinishedPaths, asParts: true, keepsUnread: true, keptFrom: latest?.tree },
        async (result, items) => {
          isNaming = true;
          const isOld = last !== undefined && hashesEqual(last, result.tree);
          const named = isOld ? undefined : await setName(deps, name, replaced.guards, result);
          if (named !== undefined && !replaced.keepsBase) await recordBase(deps, replaced, named, items);
          const { removed, removedPaths } = named ?? nothingRemoved;
          const whole = named?.tree ?? deps.last ?? withheldHash;
          const storedTree = hashesEqual(whole, withheldHash) ? result.tree : whole;
          return { result: { ...result, removed, removedPaths }, named, storedTree };
        },
      );
    } catch (error) {
      // GC has taken a blob, perhaps the root. A refusal by a guard has a reason.
      const isIncomplete =
        errorCode(error) === 'not_found' || (errorCode(error) === 'failed_precondition' && !errorReason(error));
      if (!isNaming || !isIncomplete || round >= clientLimits.syncRoundsCountMax) throw error;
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

function relativeTo(folder: string | undefined, paths: ReadonlySet<string>): ReadonlySet<string> {
  if (folder === undefined) return paths;
  return new Set(
    [...paths].filter((path) => path.startsWith(`${folder}/`)).map((path) => path.slice(folder.length + 1)),
  );
}

async function setName(deps: SyncDeps, name: string, guards: VersionGuards, result: SyncResult): Promise<EditedTree> {
  const { client, signal, excludes, into, maxRemoved, message, onWarning } = deps;
  const omitted = omissionsOf(excludes, result);
  const omissions = truncateOmissions(omitted);
  const options = { ...guards, host: hostname(), sourcePath: into, omissions, maxRemoved, message, signal };
  const named = await (await client.namedTrees()).replace(name, into ?? '', result.tree, options);
  if (!coversOmissions(into === undefined ? named.omissions : omissions, omitted) || named.hasDroppedOmissions)
    onWarning(name, unrecordedWarning);
  if (message && named.message !== message && !named.isAdded) onWarning(name, unstoredMessageWarning);
  return named;
}

/** The version is stored, so a failure is only a warning. A directory that cannot be written simply has no base. */
async function recordBase(
  { directory, into: folder = '', onWarning }: SyncDeps,
  { base }: ReplacedVersion,
  { name, version, tree: root }: NamedTree,
  items: () => Iterable<TreeItem>,
): Promise<void> {
  const tree = hashesEqual(root, withheldHash) ? undefined : hashHex(root);
  const isCheckout = base?.isCheckout ?? false;
  const header = { name, version, tree, folder, isExact: tree !== undefined, isCheckout, isSynced: true };
  if (isRecorded(base, header)) return;
  try {
    await saveBase(directory, base?.outer, header, Iterator.from(items()).map(entryOf));
  } catch (error) {
    if (base === undefined && ['EACCES', 'EROFS', 'EPERM'].includes(systemCode(error) ?? '')) return;
    onWarning(
      directory,
      `cannot record ${name}@${version} as the directory's base, so its next sync may be refused: ${error}`,
    );
  }
}
