// Stores the next version of a named tree as the latest one with one path replaced or removed, for every route that does so.
// The new version takes the other subtrees unread. The latest version protects their blobs until the commit, which is
// conditional on it.

import { type BlobHash, emptyDigest, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { withFolderOmissions } from '../../base/names/folder-omissions.js';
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
import type { NamedTree } from '../../names/tree/tree-name-rows.js';
import type { NewNamedTree, TreeNames } from '../../names/tree/tree-names.js';
import { refuseIncomplete, type TreeCheckDeps } from './refuse-incomplete.js';
import { callNodes, storingNodes } from './tree-nodes.js';

export interface EditTreeDeps extends TreeCheckDeps {
  readonly treeNames: Pick<TreeNames, 'edit'>;
  /** Holds the collectable blobs that are found or stored from now on, until the returned function is called. */
  beginHold(): () => void;
}

export interface TreeEdit
  extends Pick<NewNamedTree, 'name' | 'host' | 'message' | 'writer' | 'omissions' | 'expectedVersion'> {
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
}

/** Throws `failed_precondition` if a blob is missing, the version is not the expected one, or too many entries would go. */
export async function editTree(deps: EditTreeDeps, edit: TreeEdit): Promise<EditedTree> {
  const { path, source, removals, signal, ...version } = edit;
  checkEditedPaths(edit);
  const read = callNodes(deps.store, signal);
  const endHold = deps.beginHold();
  try {
    const { named, derived } = await deps.treeNames.edit({ isEdit: path !== '', ...version }, async (latest) => {
      if (latest === undefined && source === undefined)
        throw new CairnError('not_found', `tree ${JSON.stringify(edit.name)} not found`);
      const { digest, itemCount, fileBytes, keptNodes } = await editedRoot(deps, read, latest, edit);
      const tree = digest.hash;
      const omissions = path === '' ? edit.omissions : withFolderOmissions(latest?.omissions, path, edit.omissions);
      const removed = latest && removals ? await removedEntries(read, latest.tree, tree) : nothingRemoved;
      refuseRemovals(removed, removals?.countMax);
      return {
        version: { tree, itemCount, fileBytes, omissions },
        checkBlobs: () => refuseIncomplete(deps, tree, signal, keptNodes),
        outcome: { isAdded: latest === undefined || !hashesEqual(latest.tree, tree), ...removed },
      };
    });
    return { named, ...derived.outcome };
  } finally {
    endHold();
  }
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
  const { value: first } = await reader.items({ path: from }).next();
  if (first === undefined && from !== '')
    throw new CairnError('invalid_argument', `the source has no path ${JSON.stringify(from)}`);
  if (first === undefined || first.path === from) return { item: { kind: 'directory', ...first, path: to } };
  async function* below() {
    for await (const item of folderReader(reader, from).items()) yield inFolder(to, item);
  }
  return { below: below() };
}
