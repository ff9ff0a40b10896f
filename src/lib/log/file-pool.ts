// Bounds the descriptors of many files. Above its limit, the pool closes the least recently
// used idle files, and each opens its path again, for reading only, when it is next used. A pinned file stays open.

import { assert, CairnError } from '../../base/errors.js';
import type { FileSystem, OpenFile } from './file-system.js';

export class FilePool {
  /** The open files, least recently used first. */
  readonly #open = new Set<PooledFile>();

  constructor(
    readonly fs: Pick<FileSystem, 'open'>,
    private readonly countMax: number,
  ) {}

  /** Takes over an open file. One that `isWritten` starts pinned. */
  add(file: OpenFile, isWritten = false): PooledFile {
    const pooled = new PooledFile(this, file);
    if (isWritten) pooled.pin();
    this.touch(pooled);
    return pooled;
  }

  touch(file: PooledFile): void {
    if (this.#open.size >= this.countMax) this.#open.delete(file);
    if (this.#open.add(file).size <= this.countMax) return;
    for (const oldest of this.#open) {
      if (oldest !== file && oldest.suspend()) this.#open.delete(oldest);
      if (this.#open.size <= this.countMax) return;
    }
  }

  forget(file: PooledFile): void {
    this.#open.delete(file);
  }
}

export class PooledFile implements OpenFile {
  readonly path: string;
  #file: OpenFile | undefined;
  #opening: Promise<OpenFile> | undefined;
  #usersCount = 0;
  #isClosed = false;

  constructor(
    private readonly pool: FilePool,
    file: OpenFile,
  ) {
    this.path = file.path;
    this.#file = file;
  }

  get fd(): number {
    return this.#file?.fd ?? -1;
  }

  /** Keeps the file's descriptor, or the one that it next gets, until `unpin` or `close`. */
  pin(): void {
    this.#usersCount++;
  }

  unpin(): void {
    this.#usersCount--;
  }

  /** Opens the file if necessary, and pins it. */
  keepOpen(): Promise<void> {
    return this.#use(async () => this.pin());
  }

  /** Gives up the descriptor, unless the file is in use. */
  suspend(): boolean {
    if (this.#usersCount > 0) return false;
    // Nothing is left to write, so an error loses nothing.
    this.#file?.close().catch(() => {});
    this.#file = undefined;
    return true;
  }

  size(): Promise<number> {
    return this.#use((file) => file.size());
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return this.#use((file) => file.read(target, position));
  }

  readNow(target: Uint8Array, position: number): number | undefined {
    if (this.#file !== undefined) this.pool.touch(this);
    return this.#file?.readNow?.(target, position);
  }

  write(pieces: readonly Uint8Array[], position: number): Promise<void> {
    return this.#use((file) => file.write(pieces, position));
  }

  truncate(size: number): Promise<void> {
    return this.#use((file) => file.truncate(size));
  }

  sync(): Promise<void> {
    return this.#use((file) => file.sync());
  }

  isAtPath(): Promise<boolean> {
    return this.#use(async (file) => (await file.isAtPath?.()) ?? true);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#opening?.catch(() => {});
    const file = this.#file;
    this.#file = undefined;
    this.pool.forget(this);
    await file?.close();
  }

  async #use<T>(work: (file: OpenFile) => Promise<T>): Promise<T> {
    assert(!this.#isClosed, 'a closed file is not used');
    this.pin();
    try {
      if (this.#file === undefined) this.#opening ??= this.#reopen();
      const file = this.#file ?? (await this.#opening!);
      this.pool.touch(this);
      return await work(file);
    } finally {
      this.unpin();
    }
  }

  async #reopen(): Promise<OpenFile> {
    try {
      this.#file = await this.pool.fs.open(this.path, 'read');
      if (this.#file !== undefined) return this.#file;
      throw new CairnError('storage', `${this.path} is missing`, { reason: 'disk_failed' });
    } finally {
      this.#opening = undefined;
    }
  }
}
