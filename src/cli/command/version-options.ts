// The flags and the report that all commands share which add a version to a named tree.

import type { Command } from 'commander';
import { checkMessage } from '../../base/names/version-message.js';
import { commandName } from '../../base/node/command-name.js';
import type { RemovedEntries } from '../../format/tree/removed-entries.js';
import { formatPath, parseCount } from '../terminal/format.js';
import type { CommandContext } from './command-context.js';

const removedPathsShownCountMax = 10;

export interface VersionFlags {
  readonly ifVersion?: string;
  readonly message?: string;
}

export const replaceHelp = 'allow the version to drop the edits of others, and to empty or halve what it replaces';

export function addVersionOptions(command: Command, condition = ''): Command {
  return command
    .option('--message <text>', `${condition}record why the version exists; see "cairn trees log"`)
    .option(
      '--if-version <number>',
      `${condition}fail unless this is the latest version; 0 means that the name must not exist`,
    );
}

export function versionOptionsOf({ ifVersion, message }: VersionFlags) {
  checkMessage(message);
  return { message, expectedVersion: ifVersion === undefined ? undefined : parseCount(ifVersion, 'version') };
}

export function logRemoved(
  { log }: Pick<CommandContext, 'log'>,
  { removed, removedPaths }: RemovedEntries,
  verb: 'removed' | 'would remove' = 'removed',
): void {
  for (const path of removedPaths.slice(0, removedPathsShownCountMax)) log(`${verb} ${formatPath(path)}`);
  if (removed <= removedPathsShownCountMax) return;
  const lister = verb === 'removed' ? 'diff' : 'changes';
  log(`${verb} ${removed - removedPathsShownCountMax} more; \`${commandName()} ${lister}\` lists all`);
}
