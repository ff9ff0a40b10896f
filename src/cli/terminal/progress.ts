// A progress bar with throughput and remaining time, on standard error if that is a capable terminal. The bar is
// redrawn below any lines that the command prints.

import { createRequire } from 'node:module';
import type CliProgress from 'cli-progress';
import type { Clock } from '../../base/clock.js';
import { formatBytes } from './format.js';
import type { Output } from './output.js';

export interface Progress {
  /** Adds to the total. */
  expect(bytes: number): void;
  /** Adds to the completed bytes. */
  advance(bytes: number): void;
  stop(): void;
}

const silent: Progress = { expect: () => {}, advance: () => {}, stop: () => {} };

/** The `onProgress` of one upload. Undefined without a bar, because reporting progress takes more and smaller parts. */
export function uploadProgress(progress: Progress): ((bytes: number) => void) | undefined {
  if (progress === silent) return undefined;
  let before = 0;
  return (bytes) => {
    progress.advance(bytes - before);
    before = bytes;
  };
}

export interface ProgressDeps {
  readonly clock: Clock;
  readonly output: Output;
  readonly stream: NodeJS.WriteStream;
  /** The output that receives the counted bytes. If it is a terminal, no bar is shown. */
  readonly into?: Output | undefined;
}

export function startProgress(label: string, { clock, output, stream, into }: ProgressDeps): Progress {
  const { TERM = 'dumb' } = process.env;
  if (!stream.isTTY || TERM === 'dumb' || into?.isTerminal) return silent;
  // Loaded lazily: most runs have no terminal, and loading it takes longer than many commands run.
  const cliProgress = createRequire(import.meta.url)('cli-progress') as typeof CliProgress;
  const startedAt = clock.monotonic();
  // On stop, a `SingleBar` would move the cursor back to its start and erase later output. A `MultiBar` does not.
  const bars = new cliProgress.MultiBar({
    stream,
    clearOnComplete: true,
    gracefulExit: false,
    // Lines may be longer than the terminal is wide; only the bar is cut.
    linewrap: true,
    forceRedraw: true,
    format(options, { progress, value, total }) {
      const seconds = (clock.monotonic() - startedAt) / 1000;
      const rate = seconds > 0 ? value / seconds : 0;
      const left = rate > 0 ? formatSeconds((total - value) / rate) : '–';
      const drawn = cliProgress.Format.BarFormat(progress, { ...options, barsize: 24 });
      return `${label} ${drawn} ${formatBytes(value)} of ${formatBytes(total)} · ${formatBytes(rate)}/s · ${left} left`;
    },
    barCompleteChar: '█',
    barIncompleteChar: '░',
  });
  const bar = bars.create(0, 0);
  let expected = 0;
  let isStopped = false;
  output.beforeWrite = () => stream.write('\r\x1b[K');
  return {
    expect(bytes) {
      expected += bytes;
      bar.setTotal(expected);
    },
    advance: (bytes) => bar.increment(bytes),
    stop() {
      if (isStopped) return;
      isStopped = true;
      bars.stop();
      output.beforeWrite = () => {};
    },
  };
}

function formatSeconds(seconds: number): string {
  const whole = Math.ceil(seconds);
  if (whole < 60) return `${whole} s`;
  return `${Math.floor(whole / 60)} min ${whole % 60} s`;
}
