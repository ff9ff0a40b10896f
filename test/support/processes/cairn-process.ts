// Runs the command in real processes. dist/ must be built first, as `npm test` does.

import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { vi } from 'vitest';
import { silentUrl } from '../network/silent-address.js';
import { projectRoot } from '../runner/project-root.js';
import { quickNode } from '../runner/v8-flags.js';
import { serverDefaults } from '../servers/server-defaults.js';
import { type RunningCommand, startInCommandProcess } from './command-processes.js';

const installedCairn = join(projectRoot, 'bin/cairn');
/** Made by `bundle-command.ts`. */
export const bundledCairn = join(projectRoot, 'dist-test/bin/cairn');
/** A shell script that runs `bundledCairn` with `quickNode`. */
export const cairnScript = join(projectRoot, 'dist-test/cairn');

export interface Finished {
  /** Undefined when a signal ended the process. */
  readonly code: number | undefined;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly server?: string | undefined;
  /** Added to the test's environment, after the command's server and credential variables are removed. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly input?: string | Uint8Array | undefined;
  readonly cwd?: string | undefined;
  /** The command's TMPDIR. */
  readonly temporary?: string | undefined;
  /** The user to run as; requires root. */
  readonly uid?: number | undefined;
  /** Runs the command in a dedicated process. Only then can a test verify that it flushes its output before exiting. */
  readonly ownProcess?: boolean | undefined;
  /** Runs `bin/cairn` instead of the test bundle. */
  readonly asInstalled?: boolean | undefined;
  /** The path of another version's command. */
  readonly program?: string | undefined;
  /** A command line prefix, for example to run on a host of `own-network.ts`. */
  readonly entry?: readonly string[] | undefined;
}

function environment({ server, env: given, temporary }: RunOptions): NodeJS.ProcessEnv {
  const ours = (name: string) => /^CAIRN_(SERVER|TOKEN|PASSWORD|CA)$/.test(name);
  const env = { ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !ours(name))), ...given };
  if (server !== undefined) env.CAIRN_SERVER = server;
  // Keep the command away from the developer's own server and logins.
  env.CAIRN_SERVER ??= silentUrl;
  env.XDG_CONFIG_HOME ??= '/nowhere';
  if (temporary !== undefined) env.TMPDIR = temporary;
  return env;
}

export function spawnCairn(args: readonly string[], options: RunOptions = {}): ChildProcessWithoutNullStreams {
  const { cwd, uid, asInstalled = false, program = asInstalled ? installedCairn : bundledCairn, entry = [] } = options;
  const node = asInstalled ? [process.execPath] : quickNode;
  const [first, ...rest] = [...entry, ...node, program, ...args];
  return spawn(first!, rest, {
    cwd,
    env: environment(options),
    ...(uid !== undefined && { uid, gid: uid }),
  });
}

/** Resolves when the process has ended, with its output and its exit code. */
export async function finished(child: ChildProcessWithoutNullStreams): Promise<Finished & { readonly bytes: Buffer }> {
  const out: Buffer[] = [];
  const err: Buffer[] = [];
  child.stdout.on('data', (bytes) => out.push(bytes));
  child.stderr.on('data', (bytes) => err.push(bytes));
  const code = await new Promise<number | undefined>((resolve) => {
    child.on('close', (status) => resolve(status ?? undefined));
  });
  const bytes = Buffer.concat(out);
  return { code, bytes, stdout: bytes.toString(), stderr: Buffer.concat(err).toString() };
}

/** Runs one command to its end. */
export async function runCairn(args: readonly string[], options: RunOptions = {}): ReturnType<typeof finished> {
  const { input = '', cwd = process.cwd(), uid, asInstalled, ownProcess } = options;
  if (uid === undefined && !asInstalled && !ownProcess) {
    const running = await startInCommandProcess({ args, env: environment(options), cwd, input });
    const { code } = await running.ended;
    const bytes = running.stdout();
    return { code, bytes, stdout: bytes.toString(), stderr: running.stderr().toString() };
  }
  const child = spawnCairn(args, options);
  // A command that does not read its input closes it.
  child.stdin.on('error', () => {});
  child.stdin.end(input);
  return finished(child);
}

/** False if only root can access the project or Node. */
export function runsAs(uid: number): boolean {
  return spawnSync(process.execPath, [bundledCairn, '--version'], { uid, gid: uid }).status === 0;
}

export interface CairnServerProcess {
  readonly url: string;
  readonly child: ChildProcess;
  /** Everything written to standard output so far. */
  stdout(): string;
  stderr(): string;
  /** Sends the signal and resolves with the exit code. Does nothing to a server that has ended. */
  stop(signal?: NodeJS.Signals): Promise<number | undefined>;
}

/**
 * Runs `cairn serve` and resolves once it is listening, on a free loopback port unless `args` has `--listen`. By
 * default it has the settings of `serverDefaults`.
 * Unless `ownProcess` is set, the process is reused for other commands.
 */
export async function startCairnServer(
  args: readonly string[],
  options: Pick<RunOptions, 'ownProcess' | 'entry' | 'program' | 'env'> = {},
): Promise<CairnServerProcess> {
  const anywhere = args.includes('--listen') ? [] : ['--listen', '127.0.0.1:0'];
  // A tier has no workers.
  const workers = args.includes('--upstream') ? 0 : serverDefaults.workers;
  const defaults = [
    '--log-level',
    'warn',
    '--workers',
    `${workers}`,
    '--index-memory',
    `${serverDefaults.indexMemoryBytes}`,
  ];
  const given = ['serve', ...anywhere, ...defaults, ...args];
  // Worker threads end only with their process.
  const server =
    options.ownProcess || workers > 0
      ? startInOwnProcess(given, options)
      : await startInCommandProcess({
          args: given,
          env: environment({ env: options.env }),
          cwd: process.cwd(),
          input: '',
        });
  let hasEnded = false;
  const ended = server.ended.then(
    ({ code }) => code,
    () => undefined,
  );
  void ended.then(() => {
    hasEnded = true;
  });
  const stderr = () => server.stderr().toString();
  const url = await new Promise<string>((resolve, reject) => {
    const output = server.child.stdout!;
    const look = () => {
      const line = /^listening on (\S+)\n/.exec(server.stdout().toString());
      if (line === null) return;
      // The process may be reused for more servers.
      output.off('data', look);
      resolve(line[1]!);
    };
    output.on('data', look);
    void ended.then((code) => {
      output.off('data', look);
      reject(new Error(`cairn serve ended with ${code}: ${stderr()}`));
    });
  });
  return {
    url,
    child: server.child,
    stdout: () => server.stdout().toString(),
    stderr,
    stop(signal = 'SIGTERM') {
      if (!hasEnded) server.child.kill(signal);
      return ended;
    },
  };
}

/** The address of a server's listener for S3, which it prints after the main one. */
export function s3UrlOf(server: CairnServerProcess): Promise<string> {
  return vi.waitUntil(() => /^listening for S3 on (\S+)\n/m.exec(server.stdout())?.[1], {
    timeout: 60_000,
  }) as Promise<string>;
}

function startInOwnProcess(
  args: readonly string[],
  options: RunOptions,
): RunningCommand<{ readonly code: number | undefined }> {
  const child = spawnCairn(args, options);
  const [stdout, stderr] = [child.stdout, child.stderr].map((output) => {
    const pieces: Buffer[] = [];
    output.on('data', (bytes) => pieces.push(bytes));
    return () => Buffer.concat(pieces);
  });
  const ended = once(child, 'close').then(([code]) => ({ code: code ?? undefined }));
  return { child, stdout: stdout!, stderr: stderr!, ended };
}
