// The flags that give exclude patterns.

import type { Command } from 'commander';
import { patternLines } from '../../base/names/ignore-patterns.js';
import { Excludes } from '../../client/sync/sync-excludes.js';
import { openText, readLines } from '../terminal/read-lines.js';

export interface ExcludeFlags {
  readonly exclude?: readonly string[];
  readonly excludeFrom?: readonly string[];
}

/** `effect` is what the command does with a matching entry, for the help text. */
export function addExcludeOptions(command: Command, effect: string, top = '<directory>'): Command {
  const append = (value: string, before: readonly string[] = []) => [...before, value];
  return command
    .option(
      '--exclude <pattern>',
      `${effect} entries that match this .gitignore pattern, which is relative to ${top}; ./name means /name; repeatable`,
      append,
    )
    .option('--exclude-from <file>', 'read exclude patterns from this file; repeatable', append);
}

/** Undefined if nothing is excluded. Patterns from files come first, because later patterns win. */
export async function readExcludes({ exclude = [], excludeFrom = [] }: ExcludeFlags): Promise<Excludes | undefined> {
  if (exclude.length === 0 && excludeFrom.length === 0) return undefined;
  const lists: string[][] = [];
  for (const file of excludeFrom) {
    const lines = await Array.fromAsync(readLines(openText(file), { keepsEnds: true }), ({ text }) => text);
    lists.push(patternLines(lines.join('')));
  }
  return new Excludes([...lists.flat(), ...exclude]);
}
