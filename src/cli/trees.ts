// cairn trees: names of trees and their versions. `cairn sync --name` makes them.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import type { KeepRule } from '../base/keep-rule.js';
import type { NamedTree, NamedTreeClient } from '../client/services/named-tree-client.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { addKeepOptions, type KeepFlags, keepRuleOf } from './command/keep-options.js';
import { treeHelp, treeOf } from './command/tree-argument.js';
import { formatPath, parseCount } from './terminal/format.js';

export function addTreesCommand(program: Command): void {
  const trees = program
    .command('trees')
    .description('trees that have names: ls (also without saying so), set, rm, prune')
    .addHelpText(
      'after',
      `
A name stands for a tree wherever a command takes one: docs is its newest version, docs@3 the third, and docs@2026-01-05 what
was the newest when that day ended, in UTC. cairn sync DIRECTORY --name docs stores the next version.`,
    );

  addSharedOptions(trees.command('ls', { isDefault: true }))
    .description('print "name@version<tab>time<tab>bytes<tab>host<tab>digest" for the newest version of every name')
    .argument('[name]', 'all versions of this one, the newest first')
    .action((name: string | undefined, _flags: object, command: Command) =>
      run(command, async (names, context) => {
        const { signal, output } = context;
        for await (const tree of name === undefined ? names.list({ signal }) : names.versions(name, { signal })) {
          show(context, tree);
          await output.room();
        }
      }),
    );
  addSharedOptions(trees.command('set'))
    .description('give a tree that the server has a name, as its next version; prints it as ls does')
    .argument('<name>')
    .argument('<tree>', treeHelp)
    .option('--if-version <number>', 'only if this is the newest version; 0: only if nothing has the name')
    .action((name: string, tree: string, { ifVersion }: { readonly ifVersion?: string }, command: Command) =>
      run(command, async (names, context) => {
        const expectedVersion = ifVersion === undefined ? undefined : parseCount(ifVersion, 'version');
        const options = { expectedVersion, signal: context.signal };
        show(context, await names.set(name, await treeOf(context, tree), options));
      }),
    );
  addSharedOptions(trees.command('rm'))
    .description(
      'remove names with all their versions, or single versions; the server then deletes the data that nothing else needs',
    )
    .argument('<name...>', 'docs, or docs@3')
    .action((texts: string[], _flags: object, command: Command) =>
      run(command, async (names, { signal, fail }) => {
        for (const text of texts) await names.delete(text, { signal }).catch((error) => fail(error, { name: text }));
      }),
    );
  addKeepOptions(addSharedOptions(trees.command('prune')))
    .description(
      'remove old versions that no --keep option keeps, and print them as ls does; the newest stays. The server then deletes the data that only they needed',
    )
    .argument('<name...>')
    .action((texts: string[], flags: KeepFlags, command: Command) =>
      run(command, async (names, context) => {
        const rule = keepRuleOf(flags);
        for (const text of texts)
          await prune(names, context, text, rule, flags).catch((error) => context.fail(error, { name: text }));
      }),
    );
}

async function prune(
  names: NamedTreeClient,
  context: CommandContext,
  name: string,
  rule: KeepRule,
  { dryRun }: KeepFlags,
): Promise<void> {
  for await (const tree of names.prune(name, rule, { dryRun, signal: context.signal })) {
    show(context, tree);
    await context.output.room();
  }
}

function run(
  command: Command,
  work: (names: NamedTreeClient, context: CommandContext) => Promise<void>,
): Promise<never> {
  return runCommand(command, async (context) => work(await context.client.namedTrees(), context));
}

function show({ output, json }: CommandContext, version: NamedTree): void {
  const { name, storedAt, fileBytes, host } = version;
  const tree = formatHash(version.tree);
  const time = formatTime(storedAt);
  if (json) output.line(JSON.stringify({ ...version, tree, storedAt: time }));
  else output.line([formatPath(`${name}@${version.version}`), time, fileBytes, formatPath(host), tree].join('\t'));
}
