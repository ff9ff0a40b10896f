// cairn ls TREE: lists and formats the entries of a tree.

import { dateAt } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { unreadErrors } from '../client/checkout/incomplete-warnings.js';
import type { FileItem, TreeItem } from '../format/tree/tree-item.js';
import type { CommandContext } from './command/command-context.js';
import { readTree } from './command/read-tree.js';
import { digestJson, formatPath } from './terminal/format.js';
import { joinWithSpaces, type Row } from './terminal/output.js';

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
  const { reader, ...source } = await readTree(context, text);
  const below = path?.replace(/\/+$/, '');
  let found = false;
  for await (const item of reader.items({ path: below })) {
    found = true;
    if (json) output.line(JSON.stringify(itemJson(item)));
    else output.row(rowOf(item, flags), joinWithSpaces);
    await output.ready();
  }
  const unread = unreadErrors(source, below ?? '');
  for (const error of unread.values()) context.fail(error);
  if (!found && unread.size === 0 && below) throw notInTree(below);
}

export function notInTree(path: string): CairnError {
  return new CairnError('not_found', `there is no ${formatPath(path)} in the tree`);
}

/** An absent field is a dash: `-rw- 1234 blake3:<hex> path`, `l--- - - path -> target`. */
function rowOf(item: TreeItem, { times }: LsTreeFlags): Row {
  const file = item.kind === 'file' ? item : undefined;
  const otherMode = item.kind === 'directory' ? 'd---' : 'l---';
  return {
    MODE: file ? `-r${file.readonly ? '-' : 'w'}${file.executable ? 'x' : '-'}` : otherMode,
    SIZE: file?.digest.size ?? '-',
    DIGEST: file ? formatHash(file.digest.hash) : '-',
    ...(times && { TIME: (file && isoTime(file)) ?? '-' }),
    PATH: formatPath(item.path) + (item.kind === 'symlink' ? ` -> ${formatPath(item.target)}` : ''),
  };
}

export function itemJson(item: TreeItem): object {
  if (item.kind !== 'file') return item;
  const { kind, path, digest, executable, readonly } = item;
  return { kind, path, ...digestJson(digest), executable, readonly, modifiedAt: isoTime(item) };
}

function isoTime({ modifiedAt }: FileItem): string | undefined {
  return modifiedAt === undefined ? undefined : dateAt(modifiedAt).toISOString();
}
