// Resolves a tree argument: a name, a digest or a digest prefix.

import { type BlobHash, isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ResolvedTree } from '../../client/services/named-tree-client.js';
import type { CommandContext } from './command-context.js';
import { blobOf } from './digest-argument.js';

export const treeHelp = 'tree name (docs, docs@3, docs@2026-01-05), digest or digest prefix';

/** Throws `not_found` for an unknown name. Resolve a name only once, so that the command sees one version. */
export async function treeOf(context: CommandContext, text: string): Promise<BlobHash> {
  return (await resolveTree(context, text)).tree;
}

/** Like `treeOf`, but also returns what a named version has left out. */
export async function resolveTree(context: CommandContext, text: string): Promise<ResolvedTree> {
  const { client, signal } = context;
  const reference = text.trim();
  if (isHashText(reference.toLowerCase())) return { tree: await blobOf(context, reference) };
  try {
    return await (await client.namedTrees()).find(reference, { signal });
  } catch (error) {
    // Names take precedence over digest prefixes.
    const isUnknown = error instanceof CairnError && error.code === 'not_found';
    if (!isUnknown || !/^[0-9a-f]+$/i.test(reference)) throw error;
    return { tree: await blobOf(context, reference) };
  }
}
