// A shell expands `~` only at the start of an unquoted word: not in `--data=~/cairn`, a systemd unit or a configuration file.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Command, Option } from 'commander';

/** Whether the value of this option is a path on this machine. */
export function takesPath({ flags }: Option): boolean {
  return /<(file|directory|path)>/.test(flags);
}

/** Replaces a leading `~/` by the home directory. A path that exists as it is written stays, because it may hold a store. */
export function expandHome(path: string): string {
  return /^~(\/|$)/.test(path) && !existsSync(path) ? join(homedir(), path.slice(1)) : path;
}

/** Expands the paths that the command line gave to the options of a command and of its parents. */
export function expandHomeInOptions(command: Command): void {
  for (const option of command.options.filter(takesPath)) {
    const key = option.attributeName();
    if (command.getOptionValueSource(key) !== 'cli') continue;
    const value: string | string[] = command.getOptionValue(key);
    command.setOptionValueWithSource(key, Array.isArray(value) ? value.map(expandHome) : expandHome(value), 'cli');
  }
  if (command.parent !== null) expandHomeInOptions(command.parent);
}
