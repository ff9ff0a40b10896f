// Resolves a tree argument: a name, a digest or a digest prefix.

import { type BlobHash, formatHash, isHashText } from '../../base/digest.js';
import { CairnError, errorCode, withMessage } from '../../base/errors.js';
import type { NamedTree, ResolvedTree } from '../../client/services/named-tree-client.js';
import { formatPath } from '../terminal/format.js';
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
    const found = await (await client.namedTrees()).find(reference, { signal });
    if (/@\d{4}-/.test(reference)) await warnOfPrunedSuccessor(context, reference, found);
    return found;
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'not_found') throw error;
    // Names take precedence over digest prefixes.
    if (/^[0-9a-f]+$/i.test(reference)) return { tree: await blobOf(context, reference) };
    throw await withPinAdvice(context, reference, error);
  }
}

/** A date selects among the versions that still exist, and nothing records when a removed one was stored. */
async function warnOfPrunedSuccessor(
  { client, signal, log }: CommandContext,
  reference: string,
  { name, version }: NamedTree,
): Promise<void> {
  const names = await client.namedTrees();
  const find = (text: string) =>
    names.find(text, { signal }).catch((error: unknown) => {
      if (errorCode(error) !== 'not_found') throw error;
    });
  const [next, latest] = await Promise.all([find(`${name}@${version + 1}`), find(name)]);
  if (next !== undefined || (latest?.version ?? 0) <= version) return;
  log(
    `warning: ${formatPath(reference)} gives version ${version}, but version ${version + 1} is removed, and may have been the latest on that day`,
  );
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
