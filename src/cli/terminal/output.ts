// A command's output: buffered lines, rows of a listing, or raw bytes. A slow reader applies backpressure, so memory
// stays bounded. The first failed write is reported once; pending and later waits reject with `canceled`.

import type { Writable } from 'node:stream';
import { type Clock, systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import { kib } from '../../base/units.js';
import { Columns } from './columns.js';

/** Output buffered for ordering or for a slow reader before the command blocks. */
export const outputBytesMax = 64 * kib;
/** How long a terminal's rows wait for further rows, which may need wider columns. */
export const rowDelayMilliseconds = 200;

/** The cells of a row by their headings, in the order of the columns. */
export type Row = Readonly<Record<string, string | number | bigint>>;

/** For the listings whose cells a pipe gets with spaces between them. */
export const joinWithSpaces = (cells: readonly string[]) => cells.join(' ');

export class Output {
  readonly isTerminal: boolean;
  #buffered = '';
  #failed = false;
  #table: { readonly headings: string; readonly columns: Columns } | undefined;
  #rows: string[][] = [];
  #rowsBytes = 0;
  #cancelRowDelay: (() => void) | undefined;
  /** Called before each write, so that a progress bar on the same terminal can be cleared. */
  beforeWrite: () => void = () => {};

  constructor(
    private readonly stream: Writable & { readonly isTTY?: boolean },
    private readonly onFailure: (error: Error) => void,
    private readonly clock: Pick<Clock, 'after'> = systemClock,
  ) {
    this.isTerminal = stream.isTTY === true;
    // Each write reports its own failure.
    stream.on('error', () => {});
  }

  /** Buffers a line, escaping control characters on a terminal. Await `ready` afterwards where possible. */
  line(text: string): void {
    this.writeRows();
    if (this.#failed) return;
    this.#buffered += `${this.isTerminal ? escapeControls(text) : text}\n`;
    if (this.isTerminal || this.#buffered.length >= outputBytesMax) this.#writeBuffered();
  }

  /**
   * Buffers a row of a listing. A terminal gets aligned columns under their headings. Any other reader gets a line
   * without headings, which `join` makes of the cells.
   */
  row(row: Row, join = (cells: readonly string[]) => cells.join('\t')): void {
    const cells = Object.values(row).map(String);
    if (!this.isTerminal) {
      this.line(join(cells));
      return;
    }
    const headings = Object.keys(row);
    if (this.#table?.headings !== headings.join()) {
      this.writeRows();
      this.#table = { headings: headings.join(), columns: new Columns() };
      this.#rows.push(headings);
    }
    this.#rows.push(cells.map(escapeControls));
    this.#rowsBytes += cells.join().length;
    if (this.#rowsBytes >= outputBytesMax) this.writeRows();
    else this.#cancelRowDelay ??= this.clock.after(rowDelayMilliseconds, () => this.writeRows());
  }

  /** Writes the rows that a terminal is still owed. Call it before writing to standard error, and before exiting. */
  writeRows(): void {
    if (this.#rows.length === 0) return;
    this.#cancelRowDelay?.();
    this.#cancelRowDelay = undefined;
    this.#rowsBytes = 0;
    this.line(this.#table!.columns.align(this.#rows.splice(0)).join('\n'));
  }

  /** Applies backpressure: resolves when the stream can take more. */
  async ready(): Promise<void> {
    if (this.#failed || this.stream.writableNeedDrain) await this.#written('');
  }

  /** Writes raw bytes, with backpressure. */
  async bytes(bytes: Uint8Array): Promise<void> {
    this.writeRows();
    this.#writeBuffered();
    // The stream may hold the bytes until the callback comes; only then may the caller reuse them.
    await this.#written(bytes);
  }

  /** Resolves when everything has been handed to the reader. */
  async flush(): Promise<void> {
    this.writeRows();
    this.#writeBuffered();
    await this.#written('');
  }

  #writeBuffered(): void {
    if (this.#buffered === '') return;
    this.beforeWrite();
    this.stream.write(this.#buffered, (error) => error && this.#fail(error));
    this.#buffered = '';
  }

  #written(data: Uint8Array | ''): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#failed) reject(gone());
      else
        this.stream.write(data, (error) => {
          if (!error) return resolve();
          this.#fail(error);
          reject(gone());
        });
    });
  }

  #fail(error: Error): void {
    if (this.#failed) return;
    this.#failed = true;
    this.onFailure(error);
  }
}

/** Whether a write failed because the reader closed the pipe, which is not an error to report. */
export function isBrokenPipe(error: Error): boolean {
  return 'code' in error && (error.code === 'EPIPE' || error.code === 'ECONNRESET');
}

function gone(): CairnError {
  return new CairnError('canceled', 'the output cannot be written');
}
