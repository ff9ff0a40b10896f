// Opens the tree that an argument names.

import { treeSource } from '../../client/blobs/tree-source.js';
import type { ResolvedTree } from '../../client/services/named-tree-client.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { formatPath } from '../terminal/format.js';
import type { CommandContext } from './command-context.js';
import { resolveTree } from './tree-argument.js';

/** Throws `not_found` for an unknown name or digest, and `corrupt` for a name whose root is lost. */
export async function readTree(context: CommandContext, text: string): Promise<ResolvedTree & { reader: TreeReader }> {
  const resolved = await resolveTree(context, text);
  const { tree, name, omissions } = resolved;
  if (omissions?.incomplete) context.log(`warning: ${formatPath(text)} is incomplete`);
  return { ...resolved, reader: await TreeReader.open(treeSource(context.client, context.signal), tree, name) };
}
