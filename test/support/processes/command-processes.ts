// A pool of reusable command processes (see `resident-command.ts`), which grows to the number of concurrent commands.
// Test files in the same process share the pool.

import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { projectRoot } from '../runner/project-root.js';
import type { CommandEnd, CommandLine } from './resident-command.js';

/** Made by `bundle-command.ts`. */
const program = join(projectRoot, 'dist-test/dist/bundle/resident-command.js');

export interface RunningCommand<End = CommandEnd> {
  readonly child: ChildProcess;
  /** The output so far. */
  stdout(): Buffer;
  stderr(): Buffer;
  /** Resolves once all output has arrived. Rejects if the process dies. */
  readonly ended: Promise<End>;
}

class CommandProcess {
  readonly child: ChildProcess;
  readonly #ready: Promise<void>;
  readonly #lost = new AbortController();

  constructor() {
    // The same thread pool size as `bin/cairn`.
    const env = { ...process.env, UV_THREADPOOL_SIZE: '32' };
    this.child = fork(program, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], serialization: 'advanced', env });
    this.#ready = this.#becomeReady();
    this.child.on('exit', () => this.#lost.abort(new Error('the process of commands has ended')));
    // The process does not keep the test file from ending, and ends with it.
    this.child.unref();
    this.child.channel!.unref();
    for (const output of [this.child.stdout, this.child.stderr]) (output as Socket).unref();
  }

  /** Rejects with the process's stderr if it exits before it is ready. */
  async #becomeReady(): Promise<void> {
    const complaints: Buffer[] = [];
    const hear = (bytes: Buffer) => complaints.push(bytes);
    this.child.stderr!.on('data', hear);
    const closed = once(this.child, 'close').then(() => {
      throw new Error(`no process for commands: ${Buffer.concat(complaints)}`);
    });
    await Promise.race([once(this.child, 'message'), closed]);
    this.child.stderr!.off('data', hear);
  }

  async start(line: Omit<CommandLine, 'mark'>): Promise<RunningCommand> {
    await this.#ready;
    const mark = randomUUID();
    const stdout = new Written(this.child.stdout!, mark);
    const stderr = new Written(this.child.stderr!, mark);
    const said = once(this.child, 'message', { signal: this.#lost.signal });
    this.child.send({ ...line, mark } satisfies CommandLine);
    return {
      child: this.child,
      stdout: () => stdout.soFar(),
      stderr: () => stderr.soFar(),
      ended: Promise.all([said, stdout.whole, stderr.whole]).then(([[end]]) => end as CommandEnd),
    };
  }
}

/** Collects a stream's output between the next two marks. */
class Written {
  readonly whole: Promise<void>;
  readonly #pieces: Buffer[] = [];
  /** The unscanned tail, which may hold the start of a mark. */
  #rest: Buffer = Buffer.alloc(0);
  #marks = 0;

  constructor(output: NodeJS.ReadableStream, mark: string) {
    this.whole = new Promise((resolve) => {
      const take = (bytes: Buffer) => {
        this.#rest = Buffer.concat([this.#rest, bytes]);
        for (let at = this.#rest.indexOf(mark); at >= 0; at = this.#rest.indexOf(mark)) {
          if (this.#marks++ === 1) {
            this.#rest = this.#rest.subarray(0, at);
            output.off('data', take);
            return resolve();
          }
          this.#rest = this.#rest.subarray(at + mark.length);
        }
        const sure = this.#marks === 0 ? 0 : Math.max(0, this.#rest.length - mark.length);
        this.#pieces.push(this.#rest.subarray(0, sure));
        this.#rest = this.#rest.subarray(sure);
      };
      output.on('data', take);
    });
  }

  soFar(): Buffer {
    return Buffer.concat(this.#marks === 0 ? [] : [...this.#pieces, this.#rest]);
  }
}

const idle: CommandProcess[] = [];

/** Starts one command line in an idle process, or in a new one. */
export async function startInCommandProcess(line: Omit<CommandLine, 'mark'>): Promise<RunningCommand> {
  const process = idle.pop() ?? new CommandProcess();
  const running = await process.start(line);
  const ended = running.ended.then((end) => {
    if (end.isClean) idle.push(process);
    else process.child.kill('SIGKILL');
    return end;
  });
  return { ...running, ended };
}
