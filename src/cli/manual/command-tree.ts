// The command hierarchy as a tree, for shell completion and the manual page.

import type { Argument, Command, Help, Option } from 'commander';

export interface CommandNode {
  /** As typed, for example `cairn user add`. */
  readonly path: string;
  readonly command: Command;
  readonly options: readonly Option[];
  readonly children: readonly CommandNode[];
}

export function commandTree(program: Command): CommandNode {
  return nodeOf(program, program.name(), program.createHelp());
}

/** Yields a command before its subcommands. */
export function* allCommands(node: CommandNode): Generator<CommandNode> {
  yield node;
  for (const child of node.children) yield* allCommands(child);
}

/** The allowed values of an argument or option; empty if any value is allowed. */
export function choicesOf({ argChoices }: Argument | Option): readonly string[] {
  return argChoices ?? [];
}

function nodeOf(command: Command, path: string, help: Help): CommandNode {
  const children = help.visibleCommands(command).map((child) => nodeOf(child, `${path} ${child.name()}`, help));
  return { path, command, options: help.visibleOptions(command), children };
}
