// Prompts for account names and passwords, without echoing secrets. Secrets may also come from standard input, but
// never from the command line, which other processes can read.

import { createInterface, type Interface, type ReadLineOptions } from 'node:readline';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { exitCodes } from './exit-codes.js';
import { readLines, standardInput, type TextInput } from './read-lines.js';

export interface SecretTerminal {
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean };
  /** Receives the prompts. */
  readonly output: NodeJS.WritableStream;
  /** Called for Ctrl-C. */
  interrupt(): void;
}

const processTerminal: SecretTerminal = {
  input: process.stdin,
  output: process.stderr,
  interrupt: () => process.exit(exitCodes.interrupted),
};

/** A new password: typed twice on a terminal, otherwise the first line of standard input. */
export async function readNewPassword(
  name: string,
  terminal: SecretTerminal = processTerminal,
  input: TextInput = standardInput,
): Promise<string> {
  if (terminal.input.isTTY !== true) return firstLine(input);
  const password = await readSecret(`New password of ${name}: `, terminal);
  // Invalid bytes all decode to U+FFFD, so different passwords would be equal.
  if (password.includes('\ufffd')) {
    throw new CairnError(
      'invalid_argument',
      'the terminal input is not UTF-8: set the terminal to UTF-8, or pipe the password',
    );
  }
  const again = await readSecret('Once more: ', terminal);
  if (again !== password) throw new CairnError('invalid_argument', 'the two passwords differ');
  return password;
}

async function firstLine(input: TextInput): Promise<string> {
  for await (const { text } of readLines(input, { isSecret: true })) {
    if (text.length > protocolLimits.passwordCharactersMax) throw tooLong();
    return text;
  }
  return '';
}

/** Reads the caller's password from the environment or a terminal. Standard input may hold the command's data. */
export async function readOwnPassword(name: string, terminal: SecretTerminal = processTerminal): Promise<string> {
  const { CAIRN_PASSWORD: given } = process.env;
  if (given !== undefined) return given;
  if (terminal.input.isTTY === true) return readSecret(`Password of ${name}: `, terminal);
  throw new CairnError('invalid_argument', `no terminal to ask for the password of ${name}: set CAIRN_PASSWORD`);
}

/** Like `readOwnPassword`, but also accepts standard input, which `login` does not otherwise use. */
export async function readLoginPassword(
  name: string,
  terminal: SecretTerminal = processTerminal,
  input: TextInput = standardInput,
): Promise<string> {
  const isPiped = process.env.CAIRN_PASSWORD === undefined && terminal.input.isTTY !== true;
  return isPiped ? firstLine(input) : readOwnPassword(name, terminal);
}

export async function readAccountName(terminal: SecretTerminal = processTerminal): Promise<string> {
  if (terminal.input.isTTY === true) return (await readTyped('Account: ', terminal, { isShown: true })).trim();
  throw new CairnError('invalid_argument', 'no terminal to ask for the account: pass --user');
}

/** Reads one line from the terminal without echo. */
export function readSecret(prompt: string, terminal: SecretTerminal): Promise<string> {
  return readTyped(prompt, terminal, { isShown: false });
}

async function readTyped(
  prompt: string,
  { input, output, interrupt }: SecretTerminal,
  { isShown }: { readonly isShown: boolean },
): Promise<string> {
  // This disables the terminal's echo, before the prompt in case input arrives immediately. Without an output, it has none of its own.
  const editor = openEditor({ input, output: isShown ? output : undefined, terminal: true, historySize: 0, prompt });
  const { promise: typed, resolve } = Promise.withResolvers<string | undefined>();
  editor.on('line', resolve).on('close', () => resolve(undefined));
  editor.on('SIGINT', interrupt).on('SIGCONT', () => editor.resume());
  if (isShown) editor.prompt();
  else output.write(prompt);
  const line = await typed;
  editor.close();
  if (!isShown || line === undefined) output.write('\n');
  if (line !== undefined && line.length > protocolLimits.passwordCharactersMax) throw tooLong();
  return line ?? '';
}

/** With `TERM=dumb`, readline would take Backspace for a character of the line. */
function openEditor(options: ReadLineOptions): Interface {
  if (process.env.TERM !== 'dumb') return createInterface(options);
  process.env.TERM = '';
  const editor = createInterface(options);
  process.env.TERM = 'dumb';
  return editor;
}

function tooLong(): CairnError {
  return new CairnError('invalid_argument', 'the password is too long');
}
