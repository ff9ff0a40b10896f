// cairn trees: manages named trees and their versions, which `cairn sync --name` creates.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import type { KeepRule } from '../base/keep-rule.js';
import type { NamedTree, NamedTreeClient } from '../client/services/named-tree-client.js';
import { addClientCommand, type CommandContext } from './command/command-context.js';
import { addCommand } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { treeHelp, treeOf } from './command/tree-argument.js';
import { withService } from './command/with-service.js';
import { formatPath, parseCount } from './terminal/format.js';

const withNames = withService(({ client }) => client.namedTrees());

export function addTreesCommand(program: Command): void {
  const trees = addCommand(program, 'trees', {
    summary: 'manage named trees and their versions',
    details: [
      'Every command that takes a tree also takes a name: docs is the latest version, docs@3 is version 3, and docs@2026-01-05 is the version that was latest at the end of that day (UTC). "cairn sync DIRECTORY --name docs" stores the next version.',
    ],
    examples: ['cairn trees', 'cairn trees set live site@3'],
  });
  addClientCommand(
    trees,
    'ls',
    {
      summary: 'list named trees, or the versions of one (default)',
      details: ['Prints "name@version<tab>time<tab>bytes<tab>host<tab>digest" for the latest version of each name.'],
      examples: ['cairn trees ls', 'cairn trees ls site'],
    },
    { isDefault: true },
  )
    .argument('[name]', 'list all versions of this name, newest first')
    .action(
      withNames(async (names, context, name: string | undefined) => {
        const { signal, output } = context;
        for await (const tree of name === undefined ? names.list({ signal }) : names.versions(name, { signal })) {
          show(context, tree);
          await output.ready();
        }
      }),
    );
  addClientCommand(trees, 'set', {
    summary: 'store an existing tree as the next version of a name',
    details: ['Prints the new version in the format of "trees ls".'],
    examples: ['cairn trees set live site@3 --if-version 7'],
  })
    .argument('<name>', 'name to set')
    .argument('<tree>', treeHelp)
    .option(
      '--if-version <number>',
      'compare-and-swap: fail unless this is the latest version; 0 means that the name must not exist',
    )
    .action(
      withNames(async (names, context, name: string, tree: string, { ifVersion }: { readonly ifVersion?: string }) => {
        const expectedVersion = ifVersion === undefined ? undefined : parseCount(ifVersion, 'version');
        const options = { expectedVersion, signal: context.signal };
        show(context, await names.set(name, await treeOf(context, tree), options));
      }),
    );
  addClientCommand(trees, 'rm', {
    summary: 'delete names, or single versions',
    details: ['Data that nothing else references is then garbage-collected.'],
    examples: ['cairn trees rm site@2', 'cairn trees rm site'],
  })
    .argument('<name...>', 'a name for all its versions (docs), or one version (docs@3)')
    .action(
      withNames(async (names, { signal, fail }, texts: string[]) => {
        for (const text of texts) await names.delete(text, { signal }).catch((error) => fail(error, { name: text }));
      }),
    );
  addKeepOptions(
    addClientCommand(trees, 'prune', {
      summary: 'delete old versions of named trees',
      details: [pruneHelp],
      examples: ['cairn trees prune site --keep-last 10 --keep-monthly 12 --dry-run'],
    }),
  )
    .argument('<name...>', 'tree names')
    .action(
      withNames(async (names, context, texts: string[], flags: KeepFlags) => {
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
    await context.output.ready();
  }
}

function show({ output, json }: CommandContext, version: NamedTree): void {
  const { name, storedAt, fileBytes, host } = version;
  const tree = formatHash(version.tree);
  const time = formatTime(storedAt);
  if (json) output.line(JSON.stringify({ ...version, tree, storedAt: time }));
  else output.line([formatPath(`${name}@${version.version}`), time, fileBytes, formatPath(host), tree].join('\t'));
}
