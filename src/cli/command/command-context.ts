// The runtime of every client command: the client, the output, and a signal that Ctrl-C, SIGTERM or a closed output
// aborts. This is the one place where errors become a message and an exit code.

import type { Command, CommandOptions } from 'commander';
import { type Clock, systemClock } from '../../base/clock.js';
import { CairnError, errorReason } from '../../base/errors.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { connect } from '../../client/connect.js';
import { unwritable } from '../../client/local/unwritable.js';
import { exitCodeFor, exitCodes } from '../terminal/exit-codes.js';
import { isStandardOutput, openOutput, standardOutput } from '../terminal/open-output.js';
import { isBrokenPipe, Output } from '../terminal/output.js';
import { type Progress, startProgress } from '../terminal/progress.js';
import {
  addConnectionOptions,
  adviceOnCredentials,
  type Connection,
  type ConnectionFlags,
  connection,
} from './connection.js';
import { addCommand, type CommandHelp, globalOptionsHeading } from './help.js';
import { suggestSubcommand } from './mistyped-command.js';

export interface CommandContext {
  readonly client: CairnClient;
  /** For commands that open additional clients. */
  readonly connection: Connection;
  readonly signal: AbortSignal;
  readonly json: boolean;
  readonly output: Output;
  readonly clock: Clock;
  /** Opens the target of `-o`, by default standard output. Undefined for a regular file: use `writeWhole`. */
  outputTo(path: string | undefined): Promise<Output | undefined>;
  /** Starts a progress bar. `into` is the output that receives the counted bytes, if any. */
  startProgress(label: string, into?: Output): Progress;
  /** Writes a message to standard error; with --json, as an object with `fields`. */
  log(message: string, fields?: object): void;
  /** Reports a non-fatal error. The first one sets the exit code. */
  fail(error: unknown, fields?: object): void;
  /** Sets the exit code, unless an error has set it. */
  endWith(code: number): void;
  /** Makes SIGHUP abort the signal, for a command that must undo something. Otherwise it kills the process. Prompt for nothing afterwards. */
  cancelOnHangUp(): void;
}

interface SharedOptions extends ConnectionFlags {
  readonly json?: boolean;
}

/** Adds the global options, which all client commands take. */
export function addSharedOptions(command: Command): Command {
  command.optionsGroup(globalOptionsHeading);
  return addConnectionOptions(command).option('--json', 'print JSON lines instead of text').optionsGroup('Options:');
}

export function addClientCommand(parent: Command, name: string, help: CommandHelp, options?: CommandOptions): Command {
  return addSharedOptions(addCommand(parent, name, help, options));
}

/** Makes a Commander action of a function that takes the context, then the command's arguments and its flags. */
export function withContext<Args extends unknown[]>(work: (context: CommandContext, ...args: Args) => Promise<void>) {
  return (...args: unknown[]) => runCommand(args.pop() as Command, (context) => work(context, ...(args as Args)));
}

/** Like `withContext`, for a command that reads blobs without using them. A cache then keeps its leases and LRU order. */
export function withBackgroundContext<Args extends unknown[]>(
  work: (context: CommandContext, ...args: Args) => Promise<void>,
) {
  const connectionOf: typeof connection = async (flags) => {
    const found = await connection(flags);
    return { ...found, options: { ...found.options, background: true } };
  };
  return (...args: unknown[]) =>
    runCommand(args.pop() as Command, (context) => work(context, ...(args as Args)), connectionOf);
}

/** Runs a command and exits the process with its exit code. */
export async function runCommand(
  command: Command,
  work: (context: CommandContext) => Promise<void>,
  connectionOf = connection,
): Promise<never> {
  const { json = false, ...flags } = command.optsWithGlobals<SharedOptions>();
  const stopping = new AbortController();
  let exitCode: number = exitCodes.ok;
  let failed = false;
  let found: Connection | undefined;
  let firstError: unknown;
  let firstFields: { readonly name?: string } | undefined;
  const onFailure = (name: string) => (error: Error) => {
    if (stopping.signal.aborted) return;
    if (isBrokenPipe(error)) return stop(exitCodes.outputClosed);
    fail(unwritable(name, error));
    stopping.abort();
  };
  const output = new Output(standardOutput(), onFailure('standard output'));
  const writeError = (line: string) => {
    output.writeRows();
    output.beforeWrite();
    process.stderr.write(`${escapeControls(line)}\n`);
  };
  const report = (error: unknown, fields: object = {}) =>
    writeError(
      json ? errorJson(error, fields) : `cairn: ${messageOf(error)}${adviceOn(error, found?.credentialsAdvice)}`,
    );
  const fail = (error: unknown, fields?: object) => {
    report(error, fields);
    if (!failed && !stopping.signal.aborted) exitCode = exitCodeFor(error);
    failed = true;
    if (firstError === undefined) [firstError, firstFields] = [error, fields];
  };
  const stop = (code: number) => {
    if (stopping.signal.aborted) process.exit(code);
    exitCode = code;
    stopping.abort();
  };
  process.on('SIGINT', () => stop(exitCodes.interrupted));
  process.on('SIGTERM', () => stop(exitCodes.terminated));
  let isHungUp = false;
  // Unlike the other signals, a second one must not cut the cleanup short: the shell and the kernel each send one.
  const hangUp = () => {
    isHungUp = true;
    if (!stopping.signal.aborted) stop(exitCodes.terminated);
  };
  // A failed write to standard error must not abort the command.
  process.stderr.on('error', () => {});
  try {
    found = await connectionOf(flags);
    const client = connect(found.urls, found.options);
    try {
      await work({
        client,
        connection: found,
        signal: stopping.signal,
        json,
        output,
        clock: systemClock,
        outputTo: async (path) => {
          if (path === undefined || isStandardOutput(path)) return output;
          const stream = await openOutput(path, { clock: systemClock, signal: stopping.signal });
          return stream && new Output(stream, onFailure(path));
        },
        startProgress: (label, into) =>
          startProgress(label, { clock: systemClock, output, stream: process.stderr, into }),
        log: (message, fields = {}) => writeError(json ? JSON.stringify({ message, ...fields }) : message),
        fail,
        endWith: (code) => {
          if (!failed && !stopping.signal.aborted) exitCode = code;
        },
        cancelOnHangUp: () => void process.on('SIGHUP', hangUp),
      });
    } finally {
      client.close();
    }
    if (!stopping.signal.aborted) await output.flush();
  } catch (error) {
    if (!stopping.signal.aborted) fail(error);
  }
  output.writeRows();
  const subcommandHint = failed && !json ? suggestSubcommand(command) : undefined;
  if (subcommandHint !== undefined) writeError(`hint: ${subcommandHint}`);
  if (!json && found !== undefined && !stopping.signal.aborted && mayBeWrongCommand(firstError)) {
    const { suggestCommands } = await import('./wrong-command.js');
    const rejected = firstFields?.name ?? firstError.subject?.id;
    for (const hint of await suggestCommands(command, rejected, found, stopping.signal)) writeError(`hint: ${hint}`);
  }
  // The process ends by the signal, because on a normal exit Node aborts if it cannot reset a terminal that is gone.
  // The first process of a container survives that, and exits as after SIGTERM.
  if (isHungUp) process.off('SIGHUP', hangUp).kill(process.pid, 'SIGHUP');
  process.exit(exitCode);
}

function mayBeWrongCommand(error: unknown): error is CairnError {
  return error instanceof CairnError && (error.code === 'invalid_argument' || error.code === 'not_found');
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Appends advice on credentials, which depends on how they were given. */
function adviceOn(error: unknown, credentialsAdvice: string | undefined): string {
  const isRefused = error instanceof CairnError && error.code === 'unauthenticated' && error.subject === undefined;
  return isRefused && credentialsAdvice !== undefined ? `; ${adviceOnCredentials(error, credentialsAdvice)}` : '';
}

function errorJson(error: unknown, fields: object): string {
  const code = error instanceof CairnError ? error.code : 'internal';
  return JSON.stringify({ ...fields, error: { code, reason: errorReason(error), message: messageOf(error) } });
}
