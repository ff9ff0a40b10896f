// Prompts for account names and passwords, without echoing secrets. Secrets may also come from standard input, but
// never from the command line, which other processes can read.

import { StringDecoder } from 'node:string_decoder';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { exitCodes } from './exit-codes.js';
import { readLines, standardInput, type TextInput } from './read-lines.js';

/** The subset of standard input that is used here. */
export interface SecretInput {
  readonly isTTY?: boolean;
  setRawMode?(raw: boolean): unknown;
  on(event: 'data', listener: (bytes: Uint8Array) => void): unknown;
  on(event: 'end', listener: () => void): unknown;
  off(event: 'data' | 'end', listener: (bytes: Uint8Array) => void): unknown;
  resume(): unknown;
  pause(): unknown;
}

export interface SecretTerminal {
  readonly input: SecretInput;
  /** Receives the prompts. */
  readonly output: { write(text: string): unknown };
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
  for await (const { text } of readLines(input)) {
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
  const show = (text: string) => isShown && output.write(text);
  // Disable echo before the prompt, in case input arrives immediately.
  input.setRawMode?.(true);
  output.write(prompt);
  let release = () => {};
  try {
    return await new Promise((resolve, reject) => {
      const decoder = new StringDecoder();
      let typed: string[] = [];
      const end = () => resolve(typed.join(''));
      const take = (bytes: Uint8Array) => {
        for (const letter of decoder.write(Buffer.from(bytes))) {
          if (letter === '\n' || letter === '\r' || letter === endOfInput) return end();
          if (letter === ctrlC) return interrupt();
          if (letter === backspace || letter === '\b') {
            if (typed.length > 0) show('\b \b');
            typed = typed.slice(0, -1);
          } else {
            typed.push(letter);
            show(letter);
          }
        }
        if (typed.length > protocolLimits.passwordCharactersMax) reject(tooLong());
      };
      input.on('end', end);
      input.on('data', take);
      release = () => {
        input.off('end', end);
        input.off('data', take);
      };
      input.resume();
    });
  } finally {
    release();
    input.setRawMode?.(false);
    input.pause();
    output.write('\n');
  }
}

function tooLong(): CairnError {
  return new CairnError('invalid_argument', 'the password is too long');
}

/** Keys as a terminal in raw mode sends them. */
const ctrlC = '\u0003';
const endOfInput = '\u0004';
const backspace = '\u007f';
