// cairn pin: names that keep blobs, trees and files from being deleted.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { type BlobHash, formatHash } from '../base/digest.js';
import type { Pin, RetentionClient } from '../client/services/retention-client.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { treeHelp, treeOf } from './command/tree-argument.js';
import { formatPath } from './terminal/format.js';

export function addPinCommand(program: Command): void {
  const pin = program.command('pin').description('keep blobs under a name: add, ls (also without saying so), rm');
  addSharedOptions(pin.command('add'))
    .description(
      'keep these until the pin is removed; of a tree or a file, all that it is made of; prints them as ls does',
    )
    .argument('<name>', 'a new one, or one that has pins already')
    .argument('<digest...>', `of a blob, a tree, or the manifest that cairn file info shows: ${treeHelp}`)
    .action((name: string, texts: string[], _flags: object, command: Command) =>
      run(command, async (retention, context) => {
        await eachOf(context, texts, async (hash) => {
          show(context, await retention.pin(name, hash, { signal: context.signal }));
        });
      }),
    );
  addSharedOptions(pin.command('ls', { isDefault: true }))
    .description('print "name<tab>time<tab>kind<tab>digest" for every pin; the kind is blob, tree or file')
    .argument('[name]', 'only pins of this name')
    .action((name: string | undefined, _flags: object, command: Command) =>
      run(command, async (retention, context) => {
        for await (const each of retention.pins(name, { signal: context.signal })) {
          show(context, each);
          await context.output.room();
        }
      }),
    );
  addSharedOptions(pin.command('rm'))
    .description(
      'remove all pins of a name, or some; the server then deletes the chunks and named-tree data that only they kept, and a cache may evict the rest',
    )
    .argument('<name>')
    .argument('[digest...]', treeHelp)
    .action((name: string, texts: string[], _flags: object, command: Command) =>
      run(command, async (retention, context) => {
        const { signal } = context;
        if (texts.length === 0) await retention.unpin(name, undefined, { signal });
        else await eachOf(context, texts, (hash) => retention.unpin(name, hash, { signal }));
      }),
    );
}

function run(
  command: Command,
  work: (retention: RetentionClient, context: CommandContext) => Promise<void>,
): Promise<never> {
  return runCommand(command, async (context) => work(await context.client.retention(), context));
}

/** What fails for one is reported, and the others are done all the same. */
async function eachOf(
  context: CommandContext,
  texts: readonly string[],
  work: (hash: BlobHash) => Promise<void>,
): Promise<void> {
  for (const text of texts) {
    await treeOf(context, text)
      .then(work)
      .catch((error) => context.fail(error, { digest: text }));
  }
}

function show({ output, json }: CommandContext, { name, hash, kind, addedAt }: Pin): void {
  const [digest, time] = [formatHash(hash), formatTime(addedAt)];
  if (json) output.line(JSON.stringify({ name, addedAt: time, kind, digest }));
  else output.line([formatPath(name), time, kind, digest].join('\t'));
}
