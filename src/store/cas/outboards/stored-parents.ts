// Reads one blob's parent nodes from its outboard file, page by page. Builds the file if it is missing.

import { CairnError } from '../../../base/errors.js';
import { kib } from '../../../base/units.js';
import type { Parents } from '../../../lib/blake3/slice/slice-encoder.js';
import { parentBytes } from '../../../lib/blake3/slice/subtree-hasher.js';
import type { FileSystem, OpenFile } from '../../../lib/log/file-system.js';

/** Attempts to build an outboard file and open it before it is removed. */
const outboardBuildsCountMax = 2;
/** Size of one read from an outboard file. */
const outboardPageBytes = 8 * kib;

export interface StoredParentsDeps {
  readonly fs: FileSystem;
  readonly path: string;
  /** Rebuilds the file. The signal cancels the wait. */
  readonly make: (signal: AbortSignal | undefined) => Promise<void>;
}

export class StoredParents implements Parents {
  #file: OpenFile | undefined;
  #signal: AbortSignal | undefined;
  readonly #page = new Uint8Array(outboardPageBytes);
  /** The page's offset in the file. */
  #pageStart = Number.POSITIVE_INFINITY;

  constructor(private readonly deps: StoredParentsDeps) {}

  get isOpen(): boolean {
    return this.#file !== undefined;
  }

  /** To be called before the first `read`, and again by the next user of a file that is still open. */
  async open(signal: AbortSignal | undefined): Promise<void> {
    this.#signal = signal;
    if (!this.isOpen && !(await this.#openFile())) await this.#openNew();
  }

  /** The next call may overwrite the result. Past the end of the file it returns zeros, which fail verification. */
  read(index: number): Uint8Array | Promise<Uint8Array> {
    const start = index * parentBytes;
    const at = start - this.#pageStart;
    if (at >= 0 && at < this.#page.length) return this.#page.subarray(at, at + parentBytes);
    this.#page.fill(0);
    this.#pageStart = start;
    const first = this.#page.subarray(0, parentBytes);
    if (this.#file!.readNow?.(this.#page, start) !== undefined) return first;
    return this.#file!.read(this.#page, start).then(() => first);
  }

  async renew(index: number): Promise<Uint8Array> {
    await this.close();
    await this.#openNew();
    return this.read(index);
  }

  /** The file may be removed before it is opened. If its blob was deleted too, the next build fails with `not_found`. */
  async #openNew(): Promise<void> {
    for (let count = 0; count < outboardBuildsCountMax; count++) {
      await this.deps.make(this.#signal);
      if (await this.#openFile()) return;
    }
    throw new CairnError('unavailable', "the blob's outboard was removed before it could be read");
  }

  async #openFile(): Promise<boolean> {
    this.#pageStart = Number.POSITIVE_INFINITY;
    this.#file = await this.deps.fs.open(this.deps.path, 'read');
    return this.isOpen;
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
