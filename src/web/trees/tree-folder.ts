// Presents a version of a named tree to the folder browser and the viewer.

import { hashHex } from '../../base/digest.js';
import type { StoredTree } from '../../client/blobs/stored-tree.js';
import { CairnError } from '../../client/browser.js';
import type { LinkTarget } from '../../client/services/access-client.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import type { FileItem, TreeItem } from '../../format/tree/tree-item.js';
import type { Entry, Folder } from '../browser/folder.js';
import { blobContent, type Content } from '../content/content.js';
import { hrefTo } from '../state/route.js';
import type { Session } from '../state/session.js';

export interface TreeVersion {
  readonly named: NamedTree;
  readonly tree: StoredTree;
}

export async function openVersion({ blobs }: Session, reference: string, signal: AbortSignal): Promise<TreeVersion> {
  const named = await (await blobs.namedTrees()).find(reference, { signal });
  return { named, tree: await blobs.tree(named.tree, { signal }) };
}

export function hrefInTree({ name, version }: NamedTree, path: string): string {
  return hrefTo('tree', name, `${version}`, ...path.split('/'));
}

export function linkTargetInTree({ name, version }: NamedTree, path: string): LinkTarget {
  return { treeName: `${name}@${version}`, treeFile: path };
}

/** An entry's id is its path in the tree. */
export function treeFolder(session: Session, version: TreeVersion, path: string): Folder {
  const { named, tree } = version;
  async function* entriesOf(items: AsyncIterable<TreeItem>): AsyncGenerator<Entry> {
    for await (const item of items) {
      const [id, name] = [item.path, item.path.slice(path === '' ? 0 : path.length + 1)];
      if (item.kind === 'file') yield { kind: 'file', id, name, size: item.digest.size, modifiedAt: item.modifiedAt };
      else if (item.kind === 'symlink') yield { kind: 'symlink', id, name, target: item.target };
      else yield { kind: 'folder', id, name };
    }
  }
  return {
    name: (path || named.name).split('/').at(-1)!,
    mayDownload: true,
    children: () => entriesOf(tree.directory(path)),
    descendants: () => entriesOf(tree.items({ path })),
    hrefOf: ({ id }) => hrefInTree(named, id),
    open: async ({ id }) => treeContent(session, version, id, await fileAt(tree, id)),
    linkTargetOf: ({ id }) => linkTargetInTree(named, id),
    archivePath: `trees/${hashHex(tree.hash)}.tar?path=${encodeURIComponent(path)}`,
  };
}

export function treeContent(session: Session, version: TreeVersion, path: string, file: FileItem): Content {
  return {
    ...blobContent(session, file.digest, path),
    related: {
      hrefOf: (other) => hrefInTree(version.named, other),
      open: async (other) => treeContent(session, version, other, await fileAt(version.tree, other)),
    },
  };
}

async function fileAt(tree: StoredTree, path: string): Promise<FileItem> {
  const found = await tree.find(path);
  if (found?.kind !== 'file') throw new CairnError('not_found', `the tree has no file ${JSON.stringify(path)}`);
  return found;
}
