// A shell in a terminal, for tests that check what a person sees on the screen.

import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { Terminal } from '@xterm/headless';

const columns = 100;
const rows = 30;
const prompt = '$ ';

/** The program that runs a shell in a terminal; undefined unless it is the one of util-linux. */
export const terminalProgram: string | undefined = spawnSync('script', ['--version'], {
  encoding: 'utf8',
}).stdout?.includes('util-linux')
  ? 'script'
  : undefined;

export class ShellTerminal {
  readonly #screen = new Terminal({ cols: columns, rows, scrollback: 10_000, allowProposedApi: true });
  readonly #shell: ChildProcessWithoutNullStreams;
  #looks: (() => void)[] = [];

  constructor(cwd: string, env: NodeJS.ProcessEnv) {
    const shell = `stty cols ${columns} rows ${rows}; exec env PS1='${prompt}' bash --norc --noprofile --noediting -i`;
    this.#shell = spawn(terminalProgram!, ['-qec', shell, '/dev/null'], { cwd, env: { ...env, TERM: 'xterm' } });
    this.#screen.onData((reply) => this.#shell.stdin.write(reply));
    this.#shell.stdout.on('data', (bytes) => {
      this.#screen.write(bytes, () => {
        for (const look of this.#looks.splice(0)) look();
      });
    });
  }

  /** Waits for the prompt and types a line. Returns the output below it once a new prompt or `ends` appears. */
  async type(line: string, ends?: string): Promise<string> {
    await this.#until(() => this.#asks());
    return this.reply(line, ends);
  }

  /** Like `type`, but does not wait for the shell's prompt: for replying to a program's own prompt. */
  async reply(line: string, ends?: string): Promise<string> {
    const { baseY, cursorX, cursorY } = this.#screen.buffer.active;
    const next = baseY + cursorY + Math.floor((cursorX + line.length) / columns) + 1;
    this.press(`${line}\r`);
    const below = () => this.#lines(next).join('\n');
    const isDone = () => this.#cursorLine() >= next && this.#asks();
    await this.#until(() => isDone() || (ends !== undefined && below().includes(ends)));
    return isDone() ? below().slice(0, -prompt.trimEnd().length).trimEnd() : below();
  }

  /** Presses keys without waiting for anything. */
  press(keys: string): void {
    this.#shell.stdin.write(keys);
  }

  async close(): Promise<void> {
    const closed = once(this.#shell, 'close');
    this.#shell.kill();
    await closed;
    this.#screen.dispose();
  }

  async #until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await new Promise<void>((resolve) => this.#looks.push(resolve));
  }

  /** Whether the cursor's line ends with the prompt, which may follow output without a line feed. */
  #asks(): boolean {
    return this.#line(this.#cursorLine()).endsWith(prompt.trimEnd());
  }

  #cursorLine(): number {
    const { baseY, cursorY } = this.#screen.buffer.active;
    return baseY + cursorY;
  }

  #line(index: number): string {
    return this.#screen.buffer.active.getLine(index)?.translateToString().trimEnd() ?? '';
  }

  /** The lines from `first` to the cursor's. Lines that were wrapped at the edge are joined. */
  #lines(first: number): string[] {
    const { active } = this.#screen.buffer;
    const lines: string[] = [];
    for (let index = first; index <= this.#cursorLine(); index++) {
      const line = active.getLine(index)!;
      if (line.isWrapped && lines.length > 0) lines.push(lines.pop()! + line.translateToString());
      else lines.push(line.translateToString());
    }
    return lines.map((line) => line.trimEnd());
  }
}
