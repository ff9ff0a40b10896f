// Resolves a tree argument: a name, a digest or a digest prefix.

import { type BlobHash, formatHash, isHashText } from '../../base/digest.js';
import { CairnError, withMessage } from '../../base/errors.js';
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
    if (!(error instanceof CairnError) || error.code !== 'not_found') throw error;
    // Names take precedence over digest prefixes.
    if (/^[0-9a-f]+$/i.test(reference)) return { tree: await blobOf(context, reference) };
    throw await withPinAdvice(context, reference, error);
  }
}

async function withPinAdvice({ client, signal }: CommandContext, name: string, error: CairnError): Promise<CairnError> {
  const pin = await (await client.retention())
    .pins(name, { signal })
    .next()
    .then(
      ({ value }) => value,
      () => undefined,
    );
  if (pin?.kind !== 'tree') return error;
  return withMessage(error, `${error.message}; a pin has that name, so give its digest: ${formatHash(pin.hash)}`);
}
