// cairn ls TREE: lists and formats the entries of a tree.

import { dateAt } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { FileItem, TreeItem } from '../format/tree/tree-item.js';
import type { CommandContext } from './command/command-context.js';
import { readTree } from './command/read-tree.js';
import { digestJson, formatPath } from './terminal/format.js';

export interface LsTreeFlags {
  readonly times?: boolean;
}

export async function lsTree(
  context: CommandContext,
  text: string,
  path: string | undefined,
  flags: LsTreeFlags,
): Promise<void> {
  const { json, output } = context;
  const { reader } = await readTree(context, text);
  const below = path?.replace(/\/+$/, '');
  let found = false;
  for await (const item of reader.items({ path: below })) {
    found = true;
    output.line(json ? JSON.stringify(itemJson(item)) : formatItem(item, flags));
    await output.ready();
  }
  if (!found && below !== undefined && below !== '') throw notInTree(below);
}

export function notInTree(path: string): CairnError {
  return new CairnError('not_found', `there is no ${formatPath(path)} in the tree`);
}

/**
 * Formats "mode size digest [time] path", with a dash for absent fields: `-rw- 1234 blake3:<hex> path`, `l--- - - path
 * -> target`.
 */
function formatItem(item: TreeItem, { times }: LsTreeFlags): string {
  const path = `${times ? `${(item.kind === 'file' && isoTime(item)) || '-'} ` : ''}${formatPath(item.path)}`;
  if (item.kind === 'directory') return `d--- - - ${path}`;
  if (item.kind === 'symlink') return `l--- - - ${path} -> ${formatPath(item.target)}`;
  const mode = `-r${item.readonly ? '-' : 'w'}${item.executable ? 'x' : '-'}`;
  return `${mode} ${item.digest.size} ${formatHash(item.digest.hash)} ${path}`;
}

export function itemJson(item: TreeItem): object {
  if (item.kind !== 'file') return item;
  const { kind, path, digest, executable, readonly } = item;
  return { kind, path, ...digestJson(digest), executable, readonly, modifiedAt: isoTime(item) };
}

function isoTime({ modifiedAt }: FileItem): string | undefined {
  return modifiedAt === undefined ? undefined : dateAt(modifiedAt).toISOString();
}
