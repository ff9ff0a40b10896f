// cairn rm: deletes blobs. Referenced blobs require --force.

import type { Command } from 'commander';
import { type BlobHash, formatHash, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { inRunsOf } from '../client/transport/wire.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { nothingDeleted } from './command/delete-all.js';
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
    details: [
      'Prints the digest of each deleted blob. Without --force, it deletes nothing if a blob is referenced or missing.',
    ],
    examples: ['cairn rm ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .option('-f, --force', 'also delete blobs that files, named trees or other data reference; ignore missing blobs')
    .option('--dry-run', 'print the blobs that can be deleted, and report the others, without deleting')
    .action(withContext(rm));
}

async function rm(context: CommandContext, texts: readonly string[], flags: RmFlags): Promise<void> {
  const { json, output, log } = context;
  const { force = false, dryRun = false } = flags;
  let hasFailed = false;
  const fail: CommandContext['fail'] = (...failure) => {
    hasFailed = true;
    context.fail(...failure);
  };
  const found = await blobsOf(context, texts, force ? () => {} : fail);
  const named = [...new Map(found.map((hash) => [hashKey(hash), hash])).values()];
  const apply = async (deletion: Deletion, onDeleted?: (digest: string) => void) => {
    for (const hashes of inRunsOf(named, protocolLimits.batchItemsCountMax)) {
      const outcomes = await deleteEach(deletion, hashes);
      for (const [i, hash] of hashes.entries()) {
        const digest = formatHash(hash);
        const outcome = outcomes[i];
        if (outcome instanceof CairnError) fail(outcome, { digest });
        else if (outcome) onDeleted?.(digest);
        else if (!force) fail(...absent(hash));
      }
    }
  };
  if (!force && !dryRun && texts.length > 1) {
    await apply(deletionBy(context, { dryRun: true }));
    if (hasFailed) return log(nothingDeleted);
  }
  await apply(deletionBy(context, flags), (digest) => output.line(json ? JSON.stringify({ digest }) : digest));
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
  // A call is all-or-nothing, so retry individually to find each referenced blob.
  const outcomes: (boolean | CairnError)[] = [];
  for (const hash of hashes) outcomes.push(...(await deleteEach(deletion, [hash])));
  return outcomes;
}
