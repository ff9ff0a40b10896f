import { Writable } from 'node:stream';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Output } from '../../../src/cli/terminal/output.js';
import { startProgress } from '../../../src/cli/terminal/progress.js';

/** A minimal terminal emulator that tracks the visible text. */
class Terminal extends Writable {
  readonly isTTY = true;
  readonly columns = 80;
  readonly lines = [''];
  sent = '';
  #column = 0;

  override _write(bytes: Uint8Array, _encoding: string, done: () => void): void {
    this.sent += String(bytes);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: terminal escape sequences
    for (const [part, number, order] of String(bytes).matchAll(/\x1b\[(\d*)([A-Z])|./gsu)) {
      const line = this.lines.at(-1)!;
      if (part === '\n') this.lines.push('');
      if (part === '\n' || part === '\r' || order === 'G') this.#column = 0;
      else if (order === 'K' || order === 'J') this.#replace(line.slice(0, number === '2' ? 0 : this.#column));
      else if (order !== undefined) throw new Error(`unexpected ${JSON.stringify(part)}`);
      else this.#replace(line.slice(0, this.#column).padEnd(this.#column++) + part + line.slice(this.#column));
    }
    done();
  }

  #replace(line: string): void {
    this.lines[this.lines.length - 1] = line;
  }
}

const clock = { now: () => 0, monotonic: () => 0, after: () => () => {} };

function setUp(term: string | undefined, bytesToTerminal = false) {
  vi.stubEnv('TERM', term);
  const terminal = new Terminal();
  const output = new Output(terminal, () => {});
  const stream = terminal as unknown as NodeJS.WriteStream;
  const into = bytesToTerminal ? output : undefined;
  return { terminal, output, progress: startProgress('put', { clock, output, stream, into }) };
}

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

it('draws below printed lines, and leaves them intact', () => {
  const { terminal, output, progress } = setUp('xterm');
  progress.expect(2000);
  progress.advance(1000);
  vi.advanceTimersByTime(300);
  expect(terminal.lines).toEqual([expect.stringMatching(/^put .* 1000 B of 2.0 KiB/)]);
  output.line('first');
  const long = 'x'.repeat(200);
  output.line(long);
  vi.advanceTimersByTime(300);
  expect(terminal.lines).toEqual(['first', long, expect.stringMatching(/^put /)]);
  progress.stop();
  expect(terminal.lines).toEqual(['first', long, '']);
  output.line('last');
  progress.stop();
  expect(terminal.lines).toEqual(['first', long, 'last', '']);
  // Long lines would be truncated if wrapping were disabled.
  expect(terminal.sent).not.toContain('\u001b[?');
});

it.each([
  { where: 'on a terminal without orders', term: 'dumb' },
  { where: 'on an unknown terminal', term: undefined },
  { where: 'where the bytes themselves go to the terminal', term: 'xterm', bytesToTerminal: true },
])('is not shown $where', ({ term, bytesToTerminal }) => {
  const { terminal, progress } = setUp(term, bytesToTerminal);
  progress.expect(2000);
  vi.advanceTimersByTime(300);
  progress.stop();
  expect(terminal.sent).toBe('');
});
