// cairn trees: manages named trees and their versions, which `cairn sync --name` creates.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash, hashesEqual, hashKey, withheldHash } from '../base/digest.js';
import { CairnError, errorCode, withMessage } from '../base/errors.js';
import type { KeepRule } from '../base/names/keep-rule.js';
import { unstoredMessageWarning } from '../base/names/version-message.js';
import { commandName } from '../base/node/command-name.js';
import { folderArgument } from '../client/arguments.js';
import { treeSource } from '../client/blobs/tree-source.js';
import { unreadErrors } from '../client/checkout/incomplete-warnings.js';
import type { NamedTree, NamedTreeClient } from '../client/services/named-tree-client.js';
import { changingVersions, type PathChange } from '../format/tree/path-history.js';
import { checkTreeName, parseRemovedReference } from '../names/tree/tree-reference.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { deleteAll, refuseSeveralVersions } from './command/delete-all.js';
import { addCommand } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { readTree } from './command/read-tree.js';
import { resolveTree, treeHelp } from './command/tree-argument.js';
import { addVersionOptions, logRemoved, type VersionFlags, versionOptionsOf } from './command/version-options.js';
import { withFileClient, withService } from './command/with-service.js';
import { type WriterFlags, writerColumn, writerOption } from './command/writer-option.js';
import { folderHelp, folderPrefix } from './folder/folder-argument.js';
import { count, formatPath } from './terminal/format.js';

const withNames = withService(({ client }) => client.namedTrees());

export function addTreesCommand(program: Command): void {
  const trees = addCommand(program, 'trees', {
    summary: 'manage named trees and their versions',
    details: [
      'Every command that takes a tree also takes a name: docs is the latest version, docs@3 is version 3, and docs@2026-01-05 is the version that was latest at the end of that day (UTC). A number or a date fails once its version is removed. "cairn sync DIRECTORY --name docs" stores the next version.',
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
        for await (const tree of name === undefined ? names.list({ signal }) : names.versions(name, { signal })) {
          show(context, tree, flags);
          await output.ready();
        }
      }),
    );
  addClientCommand(trees, 'log', {
    summary: 'show who changed a tree or one of its paths, when and why',
    details: [
      'Prints "name@version<tab>time<tab>writer<tab>message", newest first. With a path, it prints only the versions that differ there from the next older one that still exists. If versions between them were removed, the line says "at or before this version" in place of a writer and a message.',
    ],
    examples: ['cairn trees log sales', 'cairn trees log sales 2026/01'],
  })
    .argument('<name>', 'tree name')
    .argument('[path]', 'a file or folder of the tree')
    .action(withNames(log));
  addVersionOptions(
    addClientCommand(trees, 'set', {
      summary: 'store an existing tree as the next version of a name',
      details: [
        'Prints the new version in the format of "trees ls". Use it to roll a name back, or to tag a version with a second name.',
      ],
      examples: ['cairn trees set live site@3 --if-version 7'],
    }),
  )
    .argument('<name>', 'name to set')
    .argument('<tree>', treeHelp)
    .action(withNames(set));
  addVersionOptions(
    addClientCommand(trees, 'rm-path', {
      summary: 'store the next version of a name without one file or folder',
      details: ['Prints the new version in the format of "trees ls". The earlier versions keep the path.'],
      examples: ['cairn trees rm-path sales 2025/01 --message Expired'],
    }),
  )
    .argument('<name>', 'tree name')
    .argument('<path>', 'the file or folder to remove')
    .action(withNames(removePath));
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
    details: [
      'Deletes nothing if an argument does not exist. Data that nothing else references is then garbage-collected.',
    ],
    examples: ['cairn trees rm site@2', 'cairn trees rm site --yes'],
  })
    .argument('<name...>', 'a name for all its versions (docs), or one version (docs@3)')
    .option('--yes', 'confirm the deletion of names that have several versions')
    .action(withNames(remove));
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
        await deleteAll(context, texts, {
          field: 'name',
          async check(name) {
            checkTreeName(name);
            await names.find(name, { signal: context.signal });
          },
          remove: (name) => prune(names, context, name, rule, flags),
        });
      }),
    );
}

async function log(
  names: NamedTreeClient,
  context: CommandContext,
  name: string,
  path: string | undefined,
): Promise<void> {
  const { client, signal, json, output } = context;
  const all = names.versions(name, { signal });
  const versions: AsyncIterable<PathChange<NamedTree>> =
    path === undefined ? all : changingVersions(treeSource(client, signal), all, folderArgument(path, 'the path'));
  let isFound = false;
  for await (const version of versions) {
    isFound = true;
    const row = { NAME: formatPath(`${name}@${version.version}`), TIME: formatTime(version.storedAt) };
    if (json) show(context, version);
    else
      output.row({
        ...row,
        ...writerColumn({ writer: true }, version.writer),
        MESSAGE: version.atOrBefore ? '(at or before this version)' : formatPath(version.message ?? ''),
      });
    await output.ready();
  }
  if (!isFound && path !== undefined)
    throw new CairnError('not_found', `no version of ${formatPath(name)} has ${formatPath(path)}`);
}

async function set(
  names: NamedTreeClient,
  context: CommandContext,
  name: string,
  text: string,
  flags: VersionFlags,
): Promise<void> {
  const options = { ...versionOptionsOf(flags), signal: context.signal };
  const { tree, omissions } = await resolveTree(context, text);
  const named = await names.set(name, tree, { omissions, ...options });
  if (options.message && named.message !== options.message) context.log(`warning: ${unstoredMessageWarning}`);
  show(context, named);
}

async function removePath(
  names: NamedTreeClient,
  context: CommandContext,
  name: string,
  path: string,
  flags: VersionFlags,
): Promise<void> {
  const options = { ...versionOptionsOf(flags), host: hostname(), signal: context.signal };
  const edited = await names.removePath(name, folderArgument(path, 'the path'), options);
  if (!edited.isAdded)
    throw new CairnError('not_found', `${formatPath(`${name}@${edited.version}`)} has no ${formatPath(path)}`);
  if (!context.json) logRemoved(context, edited);
  const isWithheld = hashesEqual(edited.tree, withheldHash) && !context.json;
  if (isWithheld) context.output.line(formatPath(`${name}@${edited.version}`));
  else show(context, edited);
}

async function open(
  context: CommandContext,
  text: string,
  folder: string,
  { overwrite }: { readonly overwrite?: boolean },
): Promise<void> {
  const { output, json, log, signal } = context;
  const source = await readTree(context, text);
  const [unread] = unreadErrors(source, '').values();
  if (unread !== undefined) throw unread;
  const tree = formatHash(source.tree);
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

function remove(
  names: NamedTreeClient,
  context: CommandContext,
  texts: string[],
  { yes }: { readonly yes?: boolean },
): Promise<void> {
  const { signal } = context;
  return deleteAll(context, texts, {
    field: 'name',
    async check(text) {
      parseRemovedReference(text);
      await names.find(text, { signal });
    },
    async confirm(text) {
      const { name, version } = parseRemovedReference(text);
      if (yes || version !== undefined) return;
      const numbers = await Array.fromAsync(names.versions(name, { signal }), (each) => each.version);
      refuseSeveralVersions(
        name,
        numbers.length,
        `"trees rm ${formatPath(`${name}@${numbers[0]}`)}" or "trees rm-path"`,
      );
    },
    remove: (text) => names.delete(text, { signal }),
  });
}

async function prune(
  names: NamedTreeClient,
  context: CommandContext,
  name: string,
  rule: KeepRule,
  { dryRun }: KeepFlags,
): Promise<void> {
  const removed = new Map<string, number>();
  for await (const tree of names.prune(name, rule, { dryRun, signal: context.signal })) {
    removed.set(hashKey(tree.tree), tree.version);
    show(context, tree);
    await context.output.ready();
  }
  if (removed.size > 0) await warnOfPinned(context, name, removed);
}

/** Users take a pin for a tag. `removed` has the numbers of the versions by their trees. */
async function warnOfPinned(
  { client, signal, log }: CommandContext,
  name: string,
  removed: ReadonlyMap<string, number>,
): Promise<void> {
  try {
    for await (const pin of (await client.retention()).pins(undefined, { signal })) {
      const version = removed.get(hashKey(pin.hash));
      if (version === undefined) continue;
      log(
        `warning: the pin ${formatPath(pin.name)} keeps only the content of ${formatPath(`${name}@${version}`)}, not its number: name it with \`${commandName()} trees set NAME ${formatHash(pin.hash)}\``,
      );
    }
  } catch (error) {
    if (!['permission_denied', 'unimplemented'].includes(errorCode(error))) throw error;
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
