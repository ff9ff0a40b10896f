// What a command writes to its output: lines, which are gathered, or bytes as they are. A slow reader makes the command wait, so
// that memory does not grow. The first write that fails is reported once; calls that wait then or later reject with `canceled`.

import type { Writable } from 'node:stream';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { escapeControls } from './escape-controls.js';

export class Output {
  readonly isTerminal: boolean;
  #gathered = '';
  #failed = false;
  /** Called before anything is written, so that a progress bar on the same terminal can step aside. */
  beforeWrite: () => void = () => {};

  constructor(
    private readonly stream: Writable & { readonly isTTY?: boolean },
    private readonly onFailure: (error: Error) => void,
  ) {
    this.isTerminal = stream.isTTY === true;
    // Each write reports its own failure.
    stream.on('error', () => {});
  }

  /** Adds a line; on a terminal with control characters escaped. Call `room` afterwards wherever waiting is possible. */
  line(text: string): void {
    if (this.#failed) return;
    this.#gathered += `${this.isTerminal ? escapeControls(text) : text}\n`;
    if (this.isTerminal || this.#gathered.length >= limits.outputBytesMax) this.#writeGathered();
  }

  /** Resolves when the reader has kept up. */
  async room(): Promise<void> {
    if (this.#failed || this.stream.writableNeedDrain) await this.#written('');
  }

  /** Writes bytes as they are. Resolves when the reader has kept up. */
  async bytes(bytes: Uint8Array): Promise<void> {
    this.#writeGathered();
    // The stream may hold the bytes until the callback comes; only then may the caller reuse them.
    await this.#written(bytes);
  }

  /** Resolves when everything has been handed to the reader. */
  async flush(): Promise<void> {
    this.#writeGathered();
    await this.#written('');
  }

  #writeGathered(): void {
    if (this.#gathered === '') return;
    this.beforeWrite();
    this.stream.write(this.#gathered, (error) => error && this.#fail(error));
    this.#gathered = '';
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

/** Whether a write failed because its reader has gone away, which is the reader's own decision. */
export function isReaderGone(error: Error): boolean {
  return 'code' in error && (error.code === 'EPIPE' || error.code === 'ECONNRESET');
}

function gone(): CairnError {
  return new CairnError('canceled', 'the output cannot be written');
}
