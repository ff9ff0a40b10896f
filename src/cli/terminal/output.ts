// A command's output: buffered lines or raw bytes. A slow reader applies backpressure, so memory stays bounded. The
// first failed write is reported once; pending and later waits reject with `canceled`.

import type { Writable } from 'node:stream';
import { CairnError } from '../../base/errors.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import { kib } from '../../base/units.js';

/** Output buffered for ordering or for a slow reader before the command blocks. */
export const outputBytesMax = 64 * kib;

export class Output {
  readonly isTerminal: boolean;
  #buffered = '';
  #failed = false;
  /** Called before each write, so that a progress bar on the same terminal can be cleared. */
  beforeWrite: () => void = () => {};

  constructor(
    private readonly stream: Writable & { readonly isTTY?: boolean },
    private readonly onFailure: (error: Error) => void,
  ) {
    this.isTerminal = stream.isTTY === true;
    // Each write reports its own failure.
    stream.on('error', () => {});
  }

  /** Buffers a line, escaping control characters on a terminal. Await `ready` afterwards where possible. */
  line(text: string): void {
    if (this.#failed) return;
    this.#buffered += `${this.isTerminal ? escapeControls(text) : text}\n`;
    if (this.isTerminal || this.#buffered.length >= outputBytesMax) this.#writeBuffered();
  }

  /** Applies backpressure: resolves when the stream can take more. */
  async ready(): Promise<void> {
    if (this.#failed || this.stream.writableNeedDrain) await this.#written('');
  }

  /** Writes raw bytes, with backpressure. */
  async bytes(bytes: Uint8Array): Promise<void> {
    this.#writeBuffered();
    // The stream may hold the bytes until the callback comes; only then may the caller reuse them.
    await this.#written(bytes);
  }

  /** Resolves when everything has been handed to the reader. */
  async flush(): Promise<void> {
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
