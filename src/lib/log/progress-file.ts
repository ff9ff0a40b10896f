// A one-line file that says how far a writer has durably come. It is overwritten in place, without a sync, which survives
// a process crash and costs microseconds. After a power loss it may be stale or torn. That can hide a rollback, but never
// reports a false one.

import { closeSync, constants, fdatasyncSync, openSync, readFileSync, writeSync } from 'node:fs';
import { inheritOwner } from '../../base/node/inherit-owner.js';
import { checksumCodec } from './small-file.js';

const codec = checksumCodec({ separator: ' ', end: '\n' });

/** Lines have a fixed length, and sort as their numbers do. */
function encode(numbers: readonly number[]): string {
  return codec.encode(numbers.map((number) => String(number).padStart(16, '0')).join(' '));
}

/** Empty if the file is missing or torn. */
export function readProgress(path: string): number[] {
  try {
    return codec.decode(readFileSync(path))?.split(' ').map(Number) ?? [];
  } catch {
    return [];
  }
}

/** Never throws: a full disk must not prevent the server from starting, nor fail a committed write. */
export class ProgressFile {
  #fd: number | undefined;
  #line = '';
  #hasFailed = false;
  #isClosed = false;

  constructor(
    private readonly path: string,
    private readonly onFailed: (error: unknown) => void,
    private readonly mode = 0o666,
  ) {}

  /** Ignores numbers that are not beyond those that this process has recorded. */
  record(...numbers: readonly number[]): void {
    const line = encode(numbers);
    if (line <= this.#line || this.#isClosed) return;
    this.#attempt(() => {
      if (this.#fd === undefined) {
        this.#fd = openSync(this.path, constants.O_WRONLY | constants.O_CREAT, this.mode);
        inheritOwner(this.path);
      }
      writeSync(this.#fd, line, 0);
      this.#line = line;
    });
  }

  close(): void {
    const fd = this.#fd;
    this.#fd = undefined;
    this.#isClosed = true;
    if (fd === undefined) return;
    this.#attempt(() => fdatasyncSync(fd));
    this.#attempt(() => closeSync(fd));
  }

  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!this.#hasFailed) this.onFailed(error);
      this.#hasFailed = true;
    }
  }
}
