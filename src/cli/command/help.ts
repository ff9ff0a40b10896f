// Declares commands together with their help, and lays out the help screens. The manual page, the shell completions and
// docs/reference/commands.md are generated from the same declarations.

import type { Command, CommandOptions, Help, Option } from 'commander';
import { suggestSubcommand } from './mistyped-command.js';

export interface CommandHelp {
  /** One line for command lists: an imperative in lower case, without a full stop. */
  readonly summary: string;
  /** Paragraphs that follow the summary on the command's own help screen. */
  readonly details?: readonly string[];
  /** Shell command lines. A test parses each of them. */
  readonly examples: readonly [string, ...string[]];
}

export const helpColumnsMax = 100;
export const globalOptionsHeading = 'Global options:';

const examples = new WeakMap<Command, readonly string[]>();

const listing = ['ls', 'list'];
/** The commands that list or remove under another name, and that also run as `ls` and `list`, or as `rm`. */
const synonyms: Readonly<Record<string, readonly string[]>> = {
  'cairn cluster nodes': listing,
  'cairn meta range': listing,
  'cairn meta del': ['rm'],
  'cairn token revoke': ['rm'],
  'cairn user remove': ['rm'],
};

export function synonymsOf(command: Command): readonly string[] {
  const name = command.name();
  return listing.includes(name) ? listing.filter((each) => each !== name) : (synonyms[commandPath(command)] ?? []);
}

export function addCommand(parent: Command, name: string, help: CommandHelp, options?: CommandOptions): Command {
  const command = parent.command(name, options);
  if (options?.isDefault) {
    command.exitOverride((error) => {
      const hint = error.exitCode === 0 ? undefined : suggestSubcommand(command);
      if (hint !== undefined) command.configureOutput().writeErr?.(`hint: ${hint}\n`);
      throw error;
    });
  }
  return setHelp(command.aliases(synonymsOf(command)), help);
}

export function setHelp(command: Command, help: CommandHelp): Command {
  const { summary, details = [] } = help;
  examples.set(command, help.examples);
  const sentence = `${summary[0]!.toUpperCase()}${summary.slice(1)}.`;
  return command.summary(summary).description([sentence, ...details].join('\n\n'));
}

export function examplesOf(command: Command): readonly string[] {
  return examples.get(command) ?? [];
}

/** The command as it is typed, such as `cairn user add`. */
export function commandPath(command: Command): string {
  return command.parent === null ? command.name() : `${commandPath(command.parent)} ${command.name()}`;
}

/** Prints the global options after the command's own. Synonyms are not shown. */
export function formatHelp(command: Command, help: Help): string {
  const sections = new Map<string, [term: string, text: string][]>();
  const add = (heading: string, term: string, text: string) =>
    sections.set(heading, [...(sections.get(heading) ?? []), [term, text]]);
  for (const each of help.visibleArguments(command)) {
    add('Arguments:', help.argumentTerm(each), help.argumentDescription(each));
  }
  for (const each of command.commands) add(each.helpGroup() || 'Commands:', each.name(), each.summary());
  const isGlobal = ({ helpGroupHeading }: Option) => Number(helpGroupHeading === globalOptionsHeading);
  for (const each of help.visibleOptions(command).sort((a, b) => isGlobal(a) - isGlobal(b))) {
    add(each.helpGroupHeading ?? 'Options:', help.optionTerm(each), help.optionDescription(each));
  }
  const widthOf = (terms: readonly string[]) => Math.max(...terms.map((term) => term.length));
  const lists = [...sections].map(([heading, rows]) => {
    const isCommandList = command.commands.some((each) => each.name() === rows[0]![0]);
    const width = widthOf(isCommandList ? command.commands.map((each) => each.name()) : rows.map(([term]) => term));
    return [heading, ...rows.map(([term, text]) => help.formatItem(term, width, text, help))].join('\n');
  });
  const usage = `Usage: ${commandPath(command)} ${command.usage()}`;
  const description = help.boxWrap(command.description(), help.helpWidth ?? helpColumnsMax);
  return `${[usage, description, ...lists, ['Examples:', ...examplesOf(command)].join('\n  ')].join('\n\n')}\n`;
}
