// Runs many command lines in one long-lived process, since loading modules dominates a command's run time.
// `bundle-command.ts` bundles this file with the command, and `command-processes.ts` starts it.

import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Worker } from 'node:worker_threads';

export interface CommandLine {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  /** What the command reads from standard input. */
  readonly input: string | Uint8Array;
  /** Written to both outputs before and after everything that the command writes. */
  readonly mark: string;
}

export interface CommandEnd {
  readonly code: number;
  /** Whether the command has left nothing open that could disturb the next one. */
  readonly isClean: boolean;
}

/** Thrown in place of `process.exit`, to unwind the command. */
class Exit extends Error {}

let exited: ((code: number) => void) | undefined;
const endProcess = process.exit;
process.exit = (code) => {
  exited?.(Number(code ?? process.exitCode ?? 0));
  throw new Exit('the command has ended');
};
process.on('uncaughtException', (error) => {
  if (error instanceof Exit) return;
  process.stderr.write(`${error.stack}\n`);
  if (exited === undefined) endProcess(1);
  else exited(1);
});
// Otherwise a server would outlive the tests that started it.
process.on('disconnect', () => endProcess(0));
const workers: Worker[] = [];
process.on('worker', (worker) => workers.push(worker));

// `main.js` runs a command line on load. Give it an invalid one, whose error message precedes the first mark.
process.argv = [process.execPath, fileURLToPath(new URL('../../bin/cairn', import.meta.url)), 'ls', '--no-such-option'];
const { main } = (await import(
  new URL('./main.js', import.meta.url).href
)) as typeof import('../../../src/cli/main.js');

async function run({ args, env, cwd, input, mark }: CommandLine): Promise<CommandEnd> {
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  process.chdir(cwd);
  process.exitCode = undefined;
  const stdin = Readable.from(input.length === 0 ? [] : [Buffer.from(input)], { objectMode: false });
  Object.defineProperty(process, 'stdin', { value: stdin, configurable: true });
  await sayMark(mark);
  const forget = [process, process.stdout, process.stderr].map(listenersSince);
  const openBefore = process.getActiveResourcesInfo().length;
  /** Whether the process stays idle for several turns; module loading pauses between its steps. */
  const isIdle = async () => {
    for (let turn = 0, quiet = 0; turn < 100; turn++) {
      quiet = process.getActiveResourcesInfo().length <= openBefore ? quiet + 1 : 0;
      if (quiet === 4) return true;
      await new Promise((resolve) => setTimeout(resolve, 1).unref());
    }
    return false;
  };
  const code = await new Promise<number>((resolve, reject) => {
    exited = resolve;
    main(args).then(
      async () => {
        while (!(await isIdle()));
        resolve(Number(process.exitCode ?? 0));
      },
      (error) => error instanceof Exit || reject(error),
    );
  });
  exited = undefined;
  await Promise.all(workers.splice(0).map((worker) => worker.terminate()));
  const isClean = await isIdle();
  for (const restore of forget) restore();
  await sayMark(mark);
  return { code, isClean };
}

async function sayMark(mark: string): Promise<void> {
  await Promise.all(
    [process.stdout, process.stderr].map((stream) => new Promise((resolve) => stream.write(mark, resolve))),
  );
}

/** Returns a function that removes the listeners added to `emitter` after this call. */
function listenersSince(emitter: NodeJS.EventEmitter): () => void {
  const before = new Set(emitter.eventNames().flatMap((name) => emitter.rawListeners(name)));
  return () => {
    for (const name of emitter.eventNames()) {
      for (const listener of emitter.rawListeners(name)) {
        if (!before.has(listener)) emitter.off(name, listener as () => void);
      }
    }
  };
}

process.on('message', async (line: CommandLine) => process.send!(await run(line)));
process.send!('ready');
