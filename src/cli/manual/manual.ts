// cairn manual: prints the help of all commands as one manual page, in roff.

import { type Argument, type Command, Help, type Option } from 'commander';
import { version } from '../../server/version.js';
import { environmentHelp } from '../command/environment.js';
import { addCommand, examplesOf } from '../command/help.js';
import { exitCodesHelp } from '../terminal/exit-codes.js';
import { print } from '../terminal/print.js';
import { allCommands, type CommandNode, commandTree } from './command-tree.js';

const help = new Help();

export function addManualCommand(program: Command, wholeProgram: () => Promise<Command>): void {
  addCommand(program, 'manual', { summary: 'print the manual page', examples: ['cairn manual | man -l -'] }).action(
    async () => print(manualPage(commandTree(await wholeProgram()))),
  );
}

function manualPage(tree: CommandNode): string {
  const { command, options } = tree;
  const shared = new Set(options.map(({ flags }) => flags));
  const leaves = [...allCommands(tree)].filter(
    ({ command, children }) => children.length === 0 && command.name() !== 'help',
  );
  const lines = [
    `.TH CAIRN 1 "" "cairn ${version}" "User Commands"`,
    ...['.SH NAME', `cairn \\- ${inRoff(command.summary())}`],
    ...['.SH SYNOPSIS', `.B cairn`, inRoff(command.usage())],
    ...['.SH OPTIONS', 'Most commands take these.', ...options.flatMap(describedOption)],
    '.SH COMMANDS',
    ...leaves.flatMap((node) => section(node, shared)),
    ...['.SH ENVIRONMENT AND EXIT STATUS', ...verbatim(`${environmentHelp}\n\n${exitCodesHelp}`)],
  ];
  return `${lines.join('\n')}\n`;
}

function section({ path, command, options }: CommandNode, shared: ReadonlySet<string>): string[] {
  return [
    `.SS ${inRoff(`${path} ${command.usage()}`)}`,
    ...command
      .description()
      .split('\n\n')
      .flatMap((paragraph) => ['.PP', inRoff(paragraph)]),
    ...help.visibleArguments(command).flatMap(describedArgument),
    ...options.filter(({ flags }) => !shared.has(flags)).flatMap(describedOption),
    ...verbatim(['Examples:', ...examplesOf(command)].join('\n  ')),
  ];
}

function describedOption(option: Option): string[] {
  return ['.TP', `.B ${inRoff(help.optionTerm(option))}`, inRoff(help.optionDescription(option))];
}

function describedArgument(argument: Argument): string[] {
  return ['.TP', `.I ${inRoff(help.argumentTerm(argument))}`, inRoff(help.argumentDescription(argument))];
}

function verbatim(text: string): string[] {
  return ['.PP', '.nf', ...text.split('\n').map(inRoff), '.fi'];
}

/** Escapes text for roff, so that no line is taken for a request and hyphens stay ASCII. */
function inRoff(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^(?=[.'])/, '\\&');
}
