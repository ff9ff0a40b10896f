import type { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { commandPath, examplesOf } from '../../src/cli/command/help.js';
import { createProgram } from '../../src/cli/program.js';
import { commandsOf } from './reference-pages.js';

const commands = commandsOf(await createProgram()).map((command) => ({ path: commandPath(command), command }));

function helpOf(command: Command, columns?: number): string {
  let text = '';
  const writeOut = (piece: string) => {
    text += piece;
  };
  const original = command.configureOutput();
  command.configureOutput({ writeOut, ...(columns && { getOutHelpWidth: () => columns }) }).outputHelp();
  command.configureOutput(original);
  return text;
}

/** Parses the last `cairn` command of a shell line with the real parser, and returns the command that would run. */
async function parse(line: string): Promise<Command> {
  const [, ...args] = line
    .split(/ [|>] /)
    .findLast((piece) => piece.startsWith('cairn '))!
    .split(' ');
  const program = await createProgram(args[0]);
  let selected: Command | undefined;
  for (const command of commandsOf(program).filter((each) => each.commands.length === 0)) {
    command.action(() => {
      selected = command;
    });
  }
  await program.parseAsync(args, { from: 'user' });
  return selected!;
}

describe.each(commands)('the help of $path', ({ path, command }) => {
  it('fits 100 columns', () => {
    const lines = helpOf(command).split('\n');
    expect(lines.filter((line) => line.length > 100)).toEqual([]);
  });

  it('has examples, each of which parses and runs this command', async () => {
    expect(examplesOf(command)).not.toEqual([]);
    for (const example of examplesOf(command)) {
      expect(helpOf(command)).toContain(`\n  ${example}\n`);
      expect(`${commandPath(await parse(example))} `.slice(0, path.length + 1), example).toBe(`${path} `);
    }
  });

  it('describes every argument and option, and lists the global options last', () => {
    const described = [...command.registeredArguments, ...command.options.filter(({ hidden }) => !hidden)];
    expect(described.filter(({ description }) => description === '')).toEqual([]);
    const headings = helpOf(command).match(/^[\w ]*options:$/gim)!;
    expect(headings.at(-1)).toBe('Global options:');
  });
});

it('wraps help to a narrow terminal', async () => {
  const [serve] = (await createProgram('serve')).commands;
  const [beforeExamples] = helpOf(serve!, 70).split('Examples:');
  expect(beforeExamples!.split('\n').filter((line) => line.length > 70)).toEqual([]);
});

it.each([
  'cairn cluster mend ea8f163d',
  'cairn serve --no-lane',
  'cairn serve --survive-sighup',
  ...['put', 'sync', 'file put'].map((name) => `cairn ${name} x --copies 3`),
])('refuses "%s"', async (line) => {
  await expect(parse(line)).rejects.toThrow(/unknown (option|command)|too many arguments/);
});

it.each([
  ...commands.filter(({ path }) => / (ls|list)$/.test(path)).map(({ path }) => path),
  'cairn meta range',
  'cairn cluster nodes',
])('accepts "ls" and "list" for "%s"', async (path) => {
  for (const word of ['ls', 'list']) {
    const command = await parse(path.replace(/\w+$/, word));
    expect([commandPath(command), command.args, command.parent!.args]).toEqual([path, [], [word]]);
  }
});

it.each(['cairn user remove', 'cairn token revoke', 'cairn meta del'])('accepts "rm" for "%s"', async (path) => {
  expect(commandPath(await parse(path.replace(/\w+$/, 'rm x')))).toBe(path);
});
