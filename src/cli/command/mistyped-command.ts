// A group with a default command passes an unknown word to that command as an argument, so the parser suggests nothing
// for `cairn cache stat`. This module makes the suggestion once the default command has failed.

import { Command } from 'commander';

/** Undefined unless `command` ran as its group's default, with a first argument that resembles another command. */
export function suggestSubcommand({ parent }: Command): string | undefined {
  const word = parent?.args[0];
  if (!parent?.parent || word === undefined || word.startsWith('-')) return undefined;
  if (parent.commands.some((each) => [each.name(), ...each.aliases()].includes(word))) return undefined;
  // The parser exports its search for similar names only through its error.
  const parser = new Command().helpCommand(false).exitOverride();
  parser.configureOutput({ writeErr: () => {} });
  for (const each of parent.createHelp().visibleCommands(parent)) parser.command(each.name());
  try {
    parser.parse([word], { from: 'user' });
  } catch (error) {
    const [, similar] = /\(Did you mean (.+)\?\)$/.exec((error as Error).message) ?? [];
    if (similar !== undefined) return `${word} is not a command of "${parent.name()}": did you mean ${similar}?`;
  }
  return undefined;
}
