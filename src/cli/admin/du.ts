// cairn du: what files, named trees and pins cost.

import type { Command } from 'commander';
import type { NameUsage } from '../../client/services/retention-client.js';
import { addSharedOptions, type CommandContext, runCommand } from '../command/command-context.js';
import { formatBytes, formatPath } from '../terminal/format.js';

export function addDuCommand(program: Command): void {
  addSharedOptions(program.command('du'))
    .description(
      'print "all<tab>alone<tab>kind<tab>name" for every file, named tree, pin, numbered file, stream and git-lfs repository: the bytes that it reaches with all its versions, and those that nothing else reaches; the largest first, and a total',
    )
    .action((_flags: object, command: Command) => runCommand(command, du));
}

async function du(context: CommandContext): Promise<void> {
  const { client, signal, output } = context;
  const names = (await client.retention()).usage({ signal });
  let aloneBytes = 0;
  let next = await names.next();
  for (; !next.done; next = await names.next()) {
    show(context, next.value);
    aloneBytes += next.value.aloneBytes;
    await output.room();
  }
  show(context, { kind: 'total', name: '', bytes: next.value, aloneBytes });
}

function show(
  { output, json }: CommandContext,
  { kind, name, bytes, aloneBytes }: Omit<NameUsage, 'kind'> & { readonly kind: string },
): void {
  if (json) output.line(JSON.stringify({ kind, name: name || undefined, bytes, aloneBytes }));
  else output.line([formatBytes(bytes), formatBytes(aloneBytes), kind, formatPath(name)].join('\t').trimEnd());
}
