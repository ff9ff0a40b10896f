// Reads and validates a tree, or one folder of it, before a checkout, so that an invalid tree changes nothing on disk.

import { hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { mib } from '../../base/units.js';
import { folderReader, leadsOutside } from '../../format/tree/folder-reader.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { type NodeSource, TreeReader } from '../../format/tree/tree-reader.js';
import type { ResolvedTree } from '../services/named-tree-client.js';
import { isInRecord } from '../sync/record-directory.js';

/** Bytes of tree nodes that a checkout caches between validating the tree and writing its files. */
const rememberedNodesBytesMax = 64 * mib;

/** What a checkout writes. All paths are relative to the folder. */
export interface ValidTree extends Pick<TreeReader, 'itemCount' | 'fileBytes'> {
  items(): AsyncIterable<TreeItem>;
  /** The links that lead out of the folder. They are not among the items. */
  readonly outwardLinks: readonly string[];
  readonly nodes: NodeSource;
}

export interface TreeRules {
  /** A folder that the tree lacks counts as empty. */
  readonly mayLackFolder?: boolean | undefined;
  /** The tree may have entries in the place of a working copy's record. */
  readonly allowsRecords?: boolean | undefined;
}

/** An empty `folder` stands for the whole tree. Throws `not_found` if the tree lacks it. */
export async function openValidTree(
  source: NodeSource,
  { tree, name }: ResolvedTree,
  folder: string,
  { mayLackFolder, allowsRecords }: TreeRules,
): Promise<ValidTree> {
  const nodes = withNodeCache(source);
  const reader = await TreeReader.open(nodes, tree, name);
  const outwardLinks: string[] = [];
  let [itemCount, fileBytes] = [0, 0];
  if (folder !== '' && !mayLackFolder) await refuseOtherThanFolder(reader, folder, name ?? 'the tree');
  for await (const item of folderReader(reader, folder).items()) {
    if (!allowsRecords && isInRecord(item.path)) {
      const message = `the tree has ${formatPath(item.path)}, where a working copy keeps its record: check it out with --export`;
      throw new CairnError('failed_precondition', message);
    }
    if (leadsOutside(item)) outwardLinks.push(item.path);
    else itemCount++;
    if (item.kind === 'file') fileBytes += item.digest.size;
  }
  async function* inside() {
    for await (const item of folderReader(reader, folder).items()) if (!leadsOutside(item)) yield item;
  }
  return { itemCount, fileBytes, outwardLinks, nodes, items: folder === '' ? () => reader.items() : inside };
}

async function refuseOtherThanFolder(reader: TreeReader, folder: string, shown: string): Promise<void> {
  const { value: first } = await reader.items({ path: folder }).next();
  if (first === undefined) throw new CairnError('not_found', `${shown} has no folder ${formatPath(folder)}`);
  if (first.path !== folder || first.kind === 'directory') return;
  throw new CairnError(
    'invalid_argument',
    `${formatPath(folder)} is not a folder of ${shown}: "cairn cat" reads a file`,
  );
}

/** Caches tree nodes in memory, up to a limit, so that they are fetched only once. */
function withNodeCache(source: NodeSource): NodeSource {
  const nodes = new Map<string, Uint8Array>();
  let bytes = 0;
  return async (hash) => {
    const name = hashHex(hash);
    const node = nodes.get(name) ?? (await source(hash));
    if (node !== undefined && !nodes.has(name) && bytes + node.length <= rememberedNodesBytesMax) {
      nodes.set(name, node);
      bytes += node.length;
    }
    return node;
  };
}
