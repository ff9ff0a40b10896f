// The TOML configuration file of `cairn serve`. Each key is the name of a flag and is parsed as that flag, so new flags
// need no change here.

import { readFileSync } from 'node:fs';
import { Command, CommanderError, Option } from 'commander';
import { parse, TomlError } from 'smol-toml';
import { CairnError } from '../../base/errors.js';
import { decodeText } from '../../base/text/decode-text.js';
import { expandHome, takesPath } from '../command/expand-home.js';

/** Short, because a setting may hold a password. */
const excerptCharactersMax = 12;

/** An option that may be repeated. Its value in the file may be an array. */
export class RepeatableOption extends Option {}

interface Setting {
  readonly name: string;
  readonly value: unknown;
  /** Counted from 1. */
  readonly line: number;
}

/**
 * Applies the file's settings, except those given on the command line. Throws `invalid_argument` with one line per
 * error in the file.
 */
export function applyConfigFile(command: Command, path: string): void {
  const options = command.options.filter(({ long }) => long !== '--config');
  const wrong: string[] = [];
  for (const { name, value, line } of settingsOf(readToml(path))) {
    const option = options.find(({ long }) => long === `--${name}`);
    try {
      if (option === undefined) throw unknownName(options, name);
      const read = readFlags([option], flagsFor(option, name, value));
      const key = option.attributeName();
      const isGiven = read.getOptionValueSource(key) === 'cli';
      if (isGiven && command.getOptionValueSource(key) !== 'cli') {
        command.setOptionValueWithSource(key, read.getOptionValue(key), 'config');
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      wrong.push(`${path}:${line}: ${escapeInvisible(error.message)}`);
    }
  }
  if (wrong.length > 0) throw new CairnError('invalid_argument', wrong.join('\n'));
}

/** Returns the text of a valid TOML file. Throws `invalid_argument` with the cause. */
export function readToml(path: string): string {
  let text: string;
  try {
    text = decodeText(readFileSync(path));
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
  try {
    parse(text);
  } catch (cause) {
    if (!(cause instanceof TomlError)) throw cause;
    const [reason] = cause.message.split('\n');
    const advice = /\.ya?ml$/i.test(path) ? '; Cairn reads TOML, not YAML' : '';
    const rest = (text.split(/\r?\n/)[cause.line - 1] ?? '').slice(cause.column - 1).slice(0, excerptCharactersMax);
    const place = `column ${cause.column}${rest && `, at '${escapeInvisible(rest)}'`}`;
    throw new CairnError('invalid_argument', `${path}:${cause.line}: ${reason} (${place})${advice}`, { cause });
  }
  return text;
}

/** Shows the characters of a message that look like a space or like nothing. */
export function escapeInvisible(text: string): string {
  return text.replace(/(?! )[\p{C}\p{Z}]/gu, (found) => `\\u${found.codePointAt(0)!.toString(16).padStart(4, '0')}`);
}

/** The TOML parser reports no line numbers for keys. The file has no tables, so each setting is parsed separately. */
function settingsOf(text: string): Setting[] {
  const settings: Setting[] = [];
  let begun = '';
  let line = 1;
  for (const [index, next] of text.split('\n').entries()) {
    begun += `${next}\n`;
    const table = parsed(begun);
    // The value continues on the next line.
    if (table === undefined) continue;
    for (const [name, value] of Object.entries(table)) settings.push({ name, value, line });
    begun = '';
    line = index + 2;
  }
  return settings;
}

function parsed(text: string): object | undefined {
  try {
    return parse(text);
  } catch {
    return undefined;
  }
}

/** Converts a setting to command-line flags. Throws `invalid_argument` for a value of the wrong type. */
function flagsFor(option: Option, name: string, value: unknown): string[] {
  const isSwitch = !option.required;
  if (isSwitch && typeof value === 'boolean') return value ? [`--${name}`] : [];
  const takesText = option.required || option.optional;
  const takesNumber = /<(count|size)>/.test(option.flags);
  const takesList = option instanceof RepeatableOption;
  const values: unknown[] = takesList && Array.isArray(value) ? value : [value];
  return values.map((each) => {
    if (takesText && typeof each === 'string') return `--${name}=${takesPath(option) ? expandHome(each) : each}`;
    if (takesNumber && typeof each === 'number') return `--${name}=${each}`;
    const kinds = [isSwitch && 'true or false', takesNumber && 'a number', takesText && 'a quoted string'];
    const list = takesList ? ', or a list of them' : '';
    throw new CairnError('invalid_argument', `${name} must be ${kinds.filter(Boolean).join(' or ')}${list}`);
  });
}

/** Throws `invalid_argument` with the message that the command line would produce. */
function readFlags(options: readonly Option[], flags: readonly string[]): Command {
  const reader = new Command().helpOption(false).exitOverride();
  reader.configureOutput({ writeErr: () => {} });
  for (const option of options) reader.addOption(option);
  try {
    return reader.parse(flags, { from: 'user' });
  } catch (cause) {
    if (!(cause instanceof CommanderError)) throw cause;
    const message = cause.message.replace(/^error: /, '').replaceAll('\n', ' ');
    throw new CairnError('invalid_argument', message, { cause });
  }
}

/** Uses the parser's error, which suggests the most similar flag. */
function unknownName(options: readonly Option[], name: string): CairnError {
  try {
    readFlags(options, [`--${name}`]);
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
  return new CairnError('invalid_argument', `there is no flag ${JSON.stringify(name)}`);
}
