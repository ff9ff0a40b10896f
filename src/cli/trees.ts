// cairn trees: manages named trees and their versions, which `cairn sync --name` creates.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import { CairnError, withMessage } from '../base/errors.js';
import type { KeepRule } from '../base/names/keep-rule.js';
import type { NamedTree, NamedTreeClient } from '../client/services/named-tree-client.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { defaultListing } from './command/default-listing.js';
import { addCommand } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { readTree } from './command/read-tree.js';
import { resolveTree, treeHelp } from './command/tree-argument.js';
import { withFileClient, withService } from './command/with-service.js';
import { type WriterFlags, writerColumn, writerOption } from './command/writer-option.js';
import { folderHelp, folderPrefix } from './folder/folder-argument.js';
import { count, formatPath, parseCount } from './terminal/format.js';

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
    .addOption(writerOption())
    .action(
      withNames(async (names, context, name: string | undefined, flags: WriterFlags) => {
        const { signal, output } = context;
        const list = (only?: string) =>
          only === undefined ? names.list({ signal }) : names.versions(only, { signal });
        for await (const tree of defaultListing(trees, name, list)) {
          show(context, tree, flags);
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
      withNames(async (names, context, name: string, text: string, { ifVersion }: { readonly ifVersion?: string }) => {
        const expectedVersion = ifVersion === undefined ? undefined : parseCount(ifVersion, 'version');
        const { tree, omissions } = await resolveTree(context, text);
        show(context, await names.set(name, tree, { expectedVersion, omissions, signal: context.signal }));
      }),
    );
  addClientCommand(trees, 'open', {
    summary: 'create the files of a tree in a stored folder',
    details: [
      'The server does this without a transfer, and deletes nothing. It skips symbolic links and empty directories. "cairn file snapshot" does the reverse.',
    ],
    examples: ['cairn trees open site@3 drafts/site'],
  })
    .argument('<tree>', treeHelp)
    .argument('<folder>', folderHelp)
    .option('--overwrite', 'add a version to files that have other content, instead of failing')
    .action(withContext(open));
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
      details: [pruneHelp, 'The newest complete version stays too; "cairn trees rm" deletes it.'],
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

async function open(
  context: CommandContext,
  text: string,
  folder: string,
  { overwrite }: { readonly overwrite?: boolean },
): Promise<void> {
  const { output, json, log, signal } = context;
  const tree = formatHash((await readTree(context, text)).tree);
  const opening = withFileClient(context, (client) =>
    client.openTree(tree, folderPrefix(folder), { overwrite, signal }),
  );
  const opened = await opening.catch((cause: unknown) => {
    if (!(cause instanceof CairnError) || cause.code !== 'already_exists' || cause.reason === 'write_once') throw cause;
    throw withMessage(cause, `${cause.message}: use --overwrite to add a version`);
  });
  if (json) return output.line(JSON.stringify(opened));
  const { unchanged, skipped, skipped_paths: paths } = opened;
  for (const path of paths) log(`skipped ${formatPath(path)}: a symbolic link or an empty directory`);
  output.line(`wrote ${count(opened.count - unchanged, 'file', 'files')}, ${unchanged} unchanged, ${skipped} skipped`);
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

function show({ output, json, log }: CommandContext, version: NamedTree, flags: WriterFlags = {}): void {
  const { name, storedAt, fileBytes, host } = version;
  const tree = formatHash(version.tree);
  const time = formatTime(storedAt);
  const NAME = formatPath(`${name}@${version.version}`);
  const row = { NAME, TIME: time, BYTES: fileBytes, HOST: formatPath(host), DIGEST: tree };
  if (json) output.line(JSON.stringify({ ...version, tree, storedAt: time }));
  else output.row({ ...row, ...writerColumn(flags, version.writer) });
  if (!json && version.omissions?.incomplete) log(`warning: ${NAME} is incomplete`);
}
