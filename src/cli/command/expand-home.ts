// Tilde expansion for paths that the shell does not expand: `--data=~/cairn`, systemd units and configuration files.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Command, Option } from 'commander';

/** Whether the option's value is a local path. */
export function takesPath({ flags }: Option): boolean {
  return /<(file|directory|path)>/.test(flags);
}

/** Expands a leading `~/`, unless the literal path exists: it may already contain a store. */
export function expandHome(path: string): string {
  return /^~(\/|$)/.test(path) && !existsSync(path) ? join(homedir(), path.slice(1)) : path;
}

/** Expands the path options given on the command line, for a command and its parents. */
export function expandHomeInOptions(command: Command): void {
  for (const option of command.options.filter(takesPath)) {
    const key = option.attributeName();
    if (command.getOptionValueSource(key) !== 'cli') continue;
    const value: string | string[] = command.getOptionValue(key);
    command.setOptionValueWithSource(key, Array.isArray(value) ? value.map(expandHome) : expandHome(value), 'cli');
  }
  if (command.parent !== null) expandHomeInOptions(command.parent);
}
