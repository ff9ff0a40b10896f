// The configuration file of `cairn serve`: TOML whose names are the flags of the command. Each setting is read as the flag that
// says the same, so a new flag is known here by itself.

import { readFileSync } from 'node:fs';
import { Command, CommanderError, Option } from 'commander';
import { parse, TomlError } from 'smol-toml';
import { decodeText } from '../../base/decode-text.js';
import { CairnError } from '../../base/errors.js';
import { expandHome, takesPath } from '../command/expand-home.js';

/** May be given more than once, and has a list of values in the file. */
export class RepeatableOption extends Option {}

interface Setting {
  readonly name: string;
  readonly value: unknown;
  /** Of the file, from 1. */
  readonly line: number;
}

/**
 * Gives the command what the file says, as far as the command line has not said otherwise. Throws `invalid_argument` with a line of
 * text for everything that is wrong in the file.
 */
export function applyConfigFile(command: Command, path: string): void {
  const options = command.options.filter(({ long }) => long !== '--config');
  const wrong: string[] = [];
  for (const { name, value, line } of readSettings(path)) {
    const option = options.find(({ long }) => long === `--${name}`);
    try {
      if (option === undefined) throw unknownName(options, name);
      const read = readFlags([option], flagsFor(option, name, value));
      const key = option.attributeName();
      const isSaid = read.getOptionValueSource(key) === 'cli';
      if (isSaid && command.getOptionValueSource(key) !== 'cli') {
        command.setOptionValueWithSource(key, read.getOptionValue(key), 'config');
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      wrong.push(`${path}:${line}: ${error.message}`);
    }
  }
  if (wrong.length > 0) throw new CairnError('invalid_argument', wrong.join('\n'));
}

function readSettings(path: string): Setting[] {
  let text: string;
  try {
    text = decodeText(readFileSync(path));
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
  if (text.includes('\0')) {
    throw new CairnError(
      'invalid_argument',
      `${path} is binary, or UTF-16 without a byte order mark: save it as UTF-8`,
    );
  }
  try {
    parse(text);
  } catch (cause) {
    if (!(cause instanceof TomlError)) throw cause;
    const [reason] = cause.message.split('\n');
    throw new CairnError('invalid_argument', `${path}:${cause.line}: ${reason}`, { cause });
  }
  return settingsOf(text);
}

/** The parser does not say where a name stands. Since there are no tables, each setting can be parsed by itself. */
function settingsOf(text: string): Setting[] {
  const settings: Setting[] = [];
  let begun = '';
  let line = 1;
  for (const [index, next] of text.split('\n').entries()) {
    begun += `${next}\n`;
    const table = parsed(begun);
    // The value goes on in the next line.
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

/** The flags that say the same as a setting. Throws `invalid_argument` for a value of the wrong type. */
function flagsFor(option: Option, name: string, value: unknown): string[] {
  const isSwitch = !option.required;
  if (isSwitch && typeof value === 'boolean') return value ? [`--${name}`] : [];
  const takesText = option.required || option.optional;
  const takesNumber = /<(count|size)>/.test(option.flags);
  const takesList = option instanceof RepeatableOption;
  const values: unknown[] = takesList && Array.isArray(value) ? value : [value];
  return values.map((each) => {
    if (takesText && typeof each === 'string') return `--${name}=${textFor(option, name, each)}`;
    if (takesNumber && typeof each === 'number') return `--${name}=${each}`;
    const kinds = [isSwitch && 'true or false', takesNumber && 'a number', takesText && 'a text in quotes'];
    const list = takesList ? ', or a list of them' : '';
    throw new CairnError('invalid_argument', `${name} must be ${kinds.filter(Boolean).join(' or ')}${list}`);
  });
}

/** Throws `invalid_argument` for text that was not valid in the file's encoding. */
function textFor(option: Option, name: string, text: string): string {
  if (text.includes('\ufffd')) {
    const advice = 'save the file as UTF-8, or convert it, as by iconv -f WINDOWS-1252 -t UTF-8';
    throw new CairnError('invalid_argument', `the value of ${name}, ${JSON.stringify(text)}, is not UTF-8: ${advice}`);
  }
  return takesPath(option) ? expandHome(text) : text;
}

/** Throws `invalid_argument` with the words that the command line would be refused with. */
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

/** The error says which flag has the most similar name. */
function unknownName(options: readonly Option[], name: string): CairnError {
  try {
    readFlags(options, [`--${name}`]);
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
  return new CairnError('invalid_argument', `there is no flag ${JSON.stringify(name)}`);
}
