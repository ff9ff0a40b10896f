// Reads a tree in an argument: its digest, or the name that the server knows it by.

import { type BlobHash, isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { CommandContext } from './command-context.js';
import { blobOf } from './digest-argument.js';

/** Help text for such arguments. */
export const treeHelp = 'tree name (docs, docs@3, docs@2026-01-05), digest or digest prefix';

/** Throws `not_found` for a name that no tree has. A name is looked up once, so everything afterwards sees one tree. */
export async function treeOf(context: CommandContext, text: string): Promise<BlobHash> {
  const { client, signal } = context;
  const reference = text.trim();
  if (isHashText(reference.toLowerCase())) return blobOf(context, reference);
  try {
    return (await (await client.namedTrees()).find(reference, { signal })).tree;
  } catch (error) {
    // The text may also be the first digits of a digest.
    const isUnknown = error instanceof CairnError && error.code === 'not_found';
    if (!isUnknown || !/^[0-9a-f]+$/i.test(reference)) throw error;
    return blobOf(context, reference);
  }
}
