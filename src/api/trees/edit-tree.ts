// Stores the next version of a named tree as the latest one with one path replaced or removed, for every route that does so.
// The new version takes the other subtrees unread. The latest version protects their blobs until the commit, which is
// conditional on it.

import { type BlobHash, emptyDigest, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { withFolderOmissions } from '../../base/names/folder-omissions.js';
import { mib } from '../../base/units.js';
import { folderReader, inFolder } from '../../format/tree/folder-reader.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import {
  nothingRemoved,
  type RemovedEntries,
  refuseRemovals,
  removedEntries,
} from '../../format/tree/removed-entries.js';
import { type NewContent, type ReplacedPath, replacePath } from '../../format/tree/replace-path.js';
import { checkPath } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { VersionGuards } from '../../format/tree/version-guards.js';
import type { NamedTree } from '../../names/tree/tree-name-rows.js';
import type { NewNamedTree, TreeNames } from '../../names/tree/tree-names.js';
import { refuseExcluded } from './refuse-excluded.js';
import { refuseIncomplete, type TreeCheckDeps } from './refuse-incomplete.js';
import { refuseLoss } from './refuse-loss.js';
import { callNodes, storingNodes } from './tree-nodes.js';

/** A longer path makes the server write every entry of the source again, and a quota counts only the bytes of files. */
const addedPathBytesMax = 256 * mib;

export interface EditTreeDeps extends TreeCheckDeps {
  readonly treeNames: Pick<TreeNames, 'edit'>;
  /** Holds the collectable blobs that are found or stored from now on, until the returned function is called. */
  beginHold(): () => void;
}

export interface TreeEdit
  extends Pick<NewNamedTree, 'name' | 'host' | 'message' | 'writer' | 'omissions'>,
    VersionGuards {
  /** Empty for the whole tree. The omissions are relative to it. */
  readonly path: string;
  /** The stored tree, and the path in it, that has the new content. Undefined removes the path. */
  readonly source: { readonly tree: BlobHash; readonly path: string } | undefined;
  /** Undefined if the caller may not learn what the edit removes. */
  readonly removals: { readonly countMax: number } | undefined;
  readonly signal: AbortSignal;
}

export interface EditedTree extends RemovedEntries {
  readonly named: NamedTree;
  readonly isAdded: boolean;
  readonly hasDroppedOmissions: boolean;
}

/** Throws `failed_precondition` if a blob is missing, or a condition or guard refuses the version. */
export async function editTree(deps: EditTreeDeps, edit: TreeEdit): Promise<EditedTree> {
  const { path, source, removals, signal, replace, baseVersion: _, expectedDigest, ...version } = edit;
  checkEditedPaths(edit);
  const read = callNodes(deps.store, signal);
  const endHold = deps.beginHold();
  try {
    // Whether an edit changes anything would tell a caller that may not read what the path had.
    const addsEqual = path !== '' && removals === undefined;
    const isEdit = path !== '';
    const effect = isEdit || expectedDigest !== undefined ? 'edit' : replace ? 'replacement' : undefined;
    const { named, derived } = await deps.treeNames.edit({ isEdit, effect, addsEqual, ...version }, async (latest) => {
      if (latest === undefined && source === undefined)
        throw new CairnError('not_found', `tree ${JSON.stringify(edit.name)} not found`);
      const { digest, itemCount, fileBytes, keptNodes } = await editedRoot(deps, read, latest, edit);
      const tree = digest.hash;
      const { omissions, hasDroppedOmissions } =
        path === ''
          ? { omissions: edit.omissions, hasDroppedOmissions: false }
          : withFolderOmissions(latest?.omissions, path, edit.omissions);
      const next = { tree, path, patterns: edit.omissions?.patterns ?? [], mayRead: removals !== undefined };
      // To remove a path is to say that it is meant.
      await refuseLoss(read, edit.name, latest, next, { ...edit, replace: replace || source === undefined });
      if (source !== undefined) await refuseExcluded(deps.store, latest, next, signal);
      const removed =
        latest && removals ? await checkRemovals(read, latest.tree, tree, removals.countMax) : nothingRemoved;
      const isAdded = addsEqual || latest === undefined || !hashesEqual(latest.tree, tree);
      return {
        version: { tree, itemCount, fileBytes, omissions },
        checkBlobs: () => refuseIncomplete(deps, tree, signal, keptNodes),
        outcome: { isAdded, hasDroppedOmissions, ...removed },
      };
    });
    return { named, ...derived.outcome };
  } finally {
    endHold();
  }
}

async function checkRemovals(
  read: NodeSource,
  older: BlobHash,
  newer: BlobHash,
  countMax: number,
): Promise<RemovedEntries> {
  const removed = await removedEntries(read, older, newer).catch((error: unknown) => {
    // A new version must be able to replace a damaged one.
    if (countMax < Infinity || !['not_found', 'corrupt', 'invalid_argument'].includes(errorCode(error))) throw error;
    return nothingRemoved;
  });
  refuseRemovals(removed, countMax);
  return removed;
}

function checkEditedPaths({ path, source }: TreeEdit): void {
  if (path !== '') checkPath(path);
  else if (source?.path !== '') throw new CairnError('invalid_argument', 'only a whole tree can replace a whole tree');
  if (source?.path) checkPath(source.path);
}

async function editedRoot(
  { store }: EditTreeDeps,
  read: NodeSource,
  latest: NamedTree | undefined,
  { path, source }: TreeEdit,
): Promise<Omit<ReplacedPath, 'digest'> & { readonly digest: { readonly hash: BlobHash } }> {
  const reader = source && (await TreeReader.open(read, source.tree));
  if (path === '')
    return {
      digest: { hash: source!.tree },
      itemCount: reader!.itemCount,
      fileBytes: reader!.fileBytes,
      keptNodes: [],
    };
  const content = reader === undefined ? {} : await contentOf(reader, source!.path, path);
  return storingNodes(store, (sink) =>
    replacePath({ read, store: sink }, latest?.tree ?? emptyDigest.hash, path, content),
  );
}

/** What the tree has at `from`, moved to `to`. */
async function contentOf(reader: TreeReader, from: string, to: string): Promise<NewContent> {
  const addedBytes = reader.itemCount * (Buffer.byteLength(to) - Buffer.byteLength(from));
  if (addedBytes > addedPathBytesMax)
    throw new CairnError(
      'too_large',
      `the path would add more than ${addedPathBytesMax} bytes to the source's entries`,
    );
  const { value: first } = await reader.items({ path: from }).next();
  if (first === undefined && from !== '')
    throw new CairnError('invalid_argument', `the source has no path ${JSON.stringify(from)}`);
  if (first === undefined || first.path === from) return { item: { kind: 'directory', ...first, path: to } };
  async function* below() {
    for await (const item of folderReader(reader, from).items()) yield inFolder(to, item);
  }
  return { below: below() };
}
