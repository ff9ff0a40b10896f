// Temporary files for RPC messages that travel slowly, so that they do not hold the memory budget. Each thread has one
// spool, and all share one limit on their size. A file is unlinked as soon as it is open, so neither a crash nor a dead worker leaves its bytes behind.

import { ByteBudget } from '../../base/async/byte-budget.js';
import { resultWithin } from '../../base/async/result-within.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { crc32 } from '../../base/node/crc32.js';
import type { Random } from '../../base/random.js';
import { kib, mib } from '../../base/units.js';
import type { FileSystem, OpenFile } from '../../lib/log/file-system.js';
import { TemporaryFiles } from '../../store/cas/files/temporary-files.js';

/** The shares of the budget above which messages are spooled. Responses stop where the largest request still fits beside them. */
const budgetShares = { request: 1 / 16, response: 1 / 3 };
const filesCountMax = 2048;
/** Of the disk's free space, for the full lengths of the messages of all threads. */
const freeSpaceShareMax = 1 / 4;
/** The spooled requests that a thread works on at once, and how long one of them may keep the next waiting. */
const loadedBytesMax = 20 * mib;
const turnMillisecondsMax = 10_000;

export interface MessageSpoolDeps {
  readonly fs: FileSystem;
  readonly random: Random;
  readonly clock: Clock;
  readonly budget: ByteBudget;
  /** The directory that contains `temp/`. */
  readonly directory: string;
  /** The KiB that the spools of all threads have reserved, and those of this thread. See `ByteBudget`. */
  readonly reservedKib?: Int32Array | undefined;
  readonly ownKib?: Int32Array | undefined;
}

export class MessageSpool {
  readonly #files: TemporaryFiles;
  readonly #turns = new Semaphore(loadedBytesMax);
  #filesCount = 0;
  /** Counts KiB, because a budget has 31 bits. */
  readonly #space: ByteBudget;

  constructor(private readonly deps: MessageSpoolDeps) {
    this.#files = new TemporaryFiles(deps.fs, deps.random, deps.directory);
    this.#space = new ByteBudget(2 ** 30, deps.reservedKib, deps.ownKib);
  }

  isWantedFor(kind: keyof typeof budgetShares): boolean {
    const { takenBytes, bytesMax } = this.deps.budget;
    return takenBytes > budgetShares[kind] * bytesMax;
  }

  /** Undefined if the disk is short of space or fails. The message then stays in memory. */
  async create(bytesMax: number): Promise<SpoolFile | undefined> {
    const { fs, directory } = this.deps;
    const space = await fs.space(directory).catch(() => undefined);
    const [wantedKib, totalKibMax] = [Math.ceil(bytesMax / kib), (freeSpaceShareMax * (space?.freeBytes ?? 0)) / kib];
    if (this.#filesCount >= filesCountMax || !this.#space.take(wantedKib, totalKibMax)) return undefined;
    this.#filesCount++;
    const refund = () => {
      this.#filesCount--;
      this.#space.give(wantedKib);
    };
    let file: OpenFile | undefined;
    try {
      file = await this.#files.create();
      await fs.remove(file.path);
      return new SpoolFile(file, refund);
    } catch {
      refund();
      await file?.close().catch(() => {});
      return undefined;
    }
  }

  /**
   * Calls `load` in the order of arrival, so that a crowd whose requests end together waits on the disk, and leaves the
   * budget to other calls. The turn lasts until the file is closed.
   */
  inTurn<T>(file: SpoolFile, load: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const turn = async () => {
        await load().then(resolve, reject);
        await resultWithin(this.deps.clock, turnMillisecondsMax, file.closed);
      };
      void this.#turns.run(turn, Math.min(file.length, loadedBytesMax));
    });
  }
}

/** Is written, and then read once. Calls run in order, and after a failure all later ones fail. */
export class SpoolFile {
  length = 0;
  readonly #closed = Promise.withResolvers<void>();
  readonly closed = this.#closed.promise;
  #readBytes = 0;
  #writtenChecksum = 0;
  #readChecksum = 0;
  #last: Promise<void> = Promise.resolve();

  constructor(
    private readonly file: OpenFile,
    private readonly onClosed: () => void,
  ) {}

  append(pieces: readonly Uint8Array[]): Promise<void> {
    const position = this.length;
    for (const piece of pieces) {
      this.length += piece.length;
      this.#writtenChecksum = crc32(piece, this.#writtenChecksum);
    }
    return this.#enqueue(() => this.file.write(pieces, position));
  }

  /** Fills the target with the next bytes. The last read throws `storage` if the disk has changed any byte. */
  read(target: Uint8Array): Promise<void> {
    return this.#enqueue(async () => {
      const count = await this.file.read(target, this.#readBytes);
      this.#readBytes += count;
      this.#readChecksum = crc32(target, this.#readChecksum);
      if (count < target.length || (this.#readBytes === this.length && this.#readChecksum !== this.#writtenChecksum))
        throw new CairnError('storage', 'a temporary file is damaged');
    });
  }

  /** Call once. */
  close(): void {
    this.#closed.resolve();
    const close = () => this.file.close();
    this.#last.then(close, close).then(this.onClosed, this.onClosed);
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    this.#last = this.#last.then(step);
    return this.#last;
  }
}
