// cairn rm: deletes blobs. Referenced blobs require --force.

import type { Command } from 'commander';
import { type BlobHash, formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { inRunsOf } from '../client/transport/wire.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobsOf, digestHelp } from './command/digest-argument.js';

interface RmFlags {
  readonly force?: boolean;
  readonly dryRun?: boolean;
}

/** Deletes blobs, or simulates that, and returns whether each existed. Rejects without deleting if any is referenced. */
type Deletion = (hashes: readonly BlobHash[]) => Promise<boolean[]>;

export function addRmCommand(program: Command): void {
  addClientCommand(program, 'rm', {
    summary: 'delete blobs',
    details: ['Prints the digest of each deleted blob. Refuses to delete a referenced blob unless --force is given.'],
    examples: ['cairn rm ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .option('-f, --force', 'also delete blobs that files, named trees or other data reference; ignore missing blobs')
    .option('--dry-run', 'report what would be deleted or refused, without deleting')
    .action(withContext(rm));
}

async function rm(context: CommandContext, texts: readonly string[], flags: RmFlags): Promise<void> {
  const { json, output, fail } = context;
  const { force = false } = flags;
  const deletion = deletionBy(context, flags);
  const named = await blobsOf(context, texts, force ? () => {} : fail);
  for (const hashes of inRunsOf(named, protocolLimits.batchItemsCountMax)) {
    const outcomes = await deleteEach(deletion, hashes);
    for (const [i, hash] of hashes.entries()) {
      const digest = formatHash(hash);
      const outcome = outcomes[i];
      if (outcome instanceof CairnError) fail(outcome, { digest });
      else if (outcome) output.line(json ? JSON.stringify({ digest }) : digest);
      else if (!force) fail(...absent(hash));
    }
  }
}

function deletionBy({ client, signal }: CommandContext, { force = false, dryRun = false }: RmFlags): Deletion {
  if (!dryRun) return (hashes) => client.delete(hashes, { signal, force });
  if (!force) return (hashes) => client.checkDelete(hashes, { signal });
  return async (hashes) => (await client.stat(hashes, { signal })).map((stat) => stat !== undefined);
}

/** Returns for each blob whether it existed, or why it was not deleted. `hashes` must fit in one call. */
async function deleteEach(deletion: Deletion, hashes: readonly BlobHash[]): Promise<(boolean | CairnError)[]> {
  try {
    return await deletion(hashes);
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'failed_precondition') throw error;
    if (hashes.length === 1) return [error];
  }
  // A call is all-or-nothing, so retry individually: one referenced blob must not block the others.
  const outcomes: (boolean | CairnError)[] = [];
  for (const hash of hashes) outcomes.push(...(await deleteEach(deletion, [hash])));
  return outcomes;
}
