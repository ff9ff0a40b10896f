// Opens the tree that an argument names.

import type { BlobHash } from '../../base/digest.js';
import { treeSource } from '../../client/blobs/tree-source.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { formatPath } from '../terminal/format.js';
import type { CommandContext } from './command-context.js';
import { resolveTree } from './tree-argument.js';

/** Throws `not_found` for an unknown name or digest, and `corrupt` for a name whose root is lost. */
export async function readTree(context: CommandContext, text: string): Promise<{ tree: BlobHash; reader: TreeReader }> {
  const { tree, name, omissions } = await resolveTree(context, text);
  if (omissions?.incomplete) context.log(`warning: ${formatPath(text)} is incomplete`);
  return { tree, reader: await TreeReader.open(treeSource(context.client, context.signal), tree, name) };
}
