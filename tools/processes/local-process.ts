// A local server process that tests and demos can kill and restart with the same address and data.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

export interface LocalProcess {
  readonly url: string;
  /** Undefined before the first start. */
  readonly pid: number | undefined;
  /** Resolves once the server is ready. */
  start(): Promise<void>;
  /** Sends the signal, by default SIGKILL, and waits for the exit. */
  kill(signal?: NodeJS.Signals): Promise<void>;
  /** Suspends the process until `thaw`. Its connections stay open but get no response. */
  freeze(): void;
  thaw(): void;
}

export interface LocalProcessDeps {
  readonly url: string;
  readonly command: readonly string[];
  readonly directory?: string | undefined;
  /** Added to the environment of this process. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** The user that runs the process, if not the current one. */
  readonly user?: { readonly uid: number; readonly gid: number } | undefined;
  /** Readiness probe, polled after a start. A rejection counts as not ready. */
  isServing(): Promise<boolean>;
}

const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export function localProcess({ url, command, directory, variables, user, isServing }: LocalProcessDeps): LocalProcess {
  const [program, ...args] = command;
  let child: ChildProcess | undefined;
  return {
    url,
    get pid() {
      return child?.pid;
    },
    async start() {
      const env = { ...process.env, ...variables };
      const started = spawn(program!, args, { cwd: directory, env, stdio: ['ignore', 'ignore', 'pipe'], ...user });
      child = started;
      running.add(started);
      started.once('exit', () => running.delete(started));
      let stderr = '';
      started.stderr.on('data', (text) => {
        stderr = `${stderr}${text}`.slice(-2000);
      });
      // Wait for `close` instead of `exit`, so that all of standard error has been read.
      let failure: Error | undefined;
      once(started, 'close').then(
        ([code, signal]) => {
          failure = new Error(`${command.join(' ')} exited with ${signal ?? code}: ${stderr}`);
        },
        (cause: unknown) => {
          failure = new Error(`${program} cannot be started`, { cause });
        },
      );
      while (!(await isServing().catch(() => false))) {
        if (failure !== undefined) throw failure;
        await delay(100);
      }
    },
    async kill(signal = 'SIGKILL') {
      if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
      const ended = once(child, 'exit');
      child.kill(signal);
      await ended;
    },
    freeze: () => child?.kill('SIGSTOP'),
    thaw: () => child?.kill('SIGCONT'),
  };
}

/** A single-threaded `cairn serve` with the data directory `directory/name`. */
export function cairnServer(
  program: string,
  name: string,
  { port, directory, flags, variables }: CairnServerDeps,
): LocalProcess {
  const url = `http://127.0.0.1:${port}`;
  const own = ['--node-id', name, '--data', join(directory, name), '--listen', `127.0.0.1:${port}`];
  const node = [process.execPath, ...process.execArgv];
  const command = [...node, program, 'serve', ...own, '--workers', '0', '--log-level', 'error', ...flags];
  return localProcess({ url, command, variables, isServing: async () => (await ask(`${url}/healthz`)) !== '' });
}

interface CairnServerDeps extends Pick<LocalProcessDeps, 'variables'> {
  readonly port: number;
  readonly directory: string;
  readonly flags: readonly string[];
}

/** Returns the response body. Throws unless the status is 2xx. */
export async function ask(url: string, method = 'GET', body?: string): Promise<string> {
  const response = await fetch(url, { method, ...(body && { body }), signal: AbortSignal.timeout(2000) });
  if (!response.ok) throw new Error(`${url} responded with ${response.status}`);
  return response.text();
}
