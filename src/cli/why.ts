// cairn why: reports what protects a blob from garbage collection.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobsOf, digestHelp } from './command/digest-argument.js';

interface WhyFlags {
  readonly all?: boolean;
}

export function addWhyCommand(program: Command): void {
  addClientCommand(program, 'why', {
    summary: 'show what protects a blob from garbage collection',
    details: [
      'Prints the file, named tree, git-lfs object or other item that references each blob, or that it is a standalone blob.',
    ],
    examples: ['cairn why ea8f163d', 'cairn why --all ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .option(
      '--all',
      'list every version, name and cache key that references the blob; keys need the right to read everything',
    )
    .action(withContext((context, texts: string[], flags: WhyFlags) => why(context, texts, flags)));
}

async function why(context: CommandContext, texts: readonly string[], { all }: WhyFlags): Promise<void> {
  const { client, signal, json, output, fail } = context;
  const retention = await client.retention();
  const seesAll = async () => (await (await client.accounts()).self(signal)).operations.includes('read');
  for (const hash of await blobsOf(context, texts, fail)) {
    const { present, kept, neededBy, keptUntilMs, references } = await retention.explain(hash, { signal, all });
    const digest = formatHash(hash);
    if (!present) fail(...absent(hash));
    else if (json)
      output.line(JSON.stringify({ digest, kept, neededBy: neededBy || undefined, references: references?.neededBy }));
    else if (references?.neededBy.length)
      for (const each of references.neededBy) output.line(`${digest} ${reasonOf(kept, each, 0)}`);
    else if (!kept && neededBy === '' && !(await seesAll()))
      output.line(`${digest} is not referenced in your namespaces`);
    else output.line(`${digest} ${reasonOf(kept, neededBy, Number(keptUntilMs))}`);
    if (references?.hasMore)
      fail(new CairnError('too_large', `${digest} has more references: delete these, and ask again`), { digest });
  }
}

function reasonOf(kept: boolean, neededBy: string, keptUntil: number): string {
  if (neededBy !== '') return `is referenced by ${neededBy}`;
  if (!kept) return 'is unreferenced and will be garbage-collected';
  const end = keptUntil === 0 ? 'until it is deleted' : `until ${formatTime(keptUntil)}, and as long as it is used`;
  return `is a standalone blob and stays ${end}`;
}
