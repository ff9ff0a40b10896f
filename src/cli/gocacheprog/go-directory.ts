// The local directory of `cairn gocacheprog`, from which the go command reads outputs. Several processes may share it:
// files appear by rename, and their modification times record their last use. Losing any file costs only time.
//
// | path | content |
// |---|---|
// | `XX/ACTION-a` | an entry, as JSON. XX is the first two digits of the id |
// | `XX/OUTPUT-o` | an output, which matched its SHA-256 when it was written |
// | `XX/RANDOM-t` | a file that is being written |
// | `runs/`, `usage` | see `trim-directory.ts` |

import { createHash } from 'node:crypto';
import {
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { type Clock, dateAt } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { type Random, uniqueName } from '../../base/random.js';

export interface GoEntry {
  /** The SHA-256 of the output, in hex. */
  readonly outputId: string;
  /** When the go command produced it, in Unix milliseconds. `go clean -testcache` ignores earlier test results. */
  readonly createdAt: number;
}

export interface LocalGoEntry extends GoEntry {
  readonly size: number;
  readonly path: string;
}

/** The names of the files above, inside their two-digit folders. */
export const goFileName = /^([0-9a-f]{64}-[ao]|[0-9a-f]{32}-t)$/;

/** Approximates the space that a file takes on disk. */
export const diskBytes = (size: number): number => Math.max(1, Math.ceil(size / 4096)) * 4096;

export class GoDirectory {
  /** What this process has written, by `diskBytes`. */
  addedBytes = 0;

  constructor(
    private readonly root: string,
    private readonly deps: { readonly clock: Pick<Clock, 'now'>; readonly random: Random },
  ) {}

  /** Marks the entry as used. Undefined if it or its output is missing or damaged. */
  get(actionId: string): LocalGoEntry | undefined {
    try {
      const entryPath = this.#pathOf(actionId, 'a');
      const { outputId, createdAt, size } = JSON.parse(readFileSync(entryPath, 'utf8')) as LocalGoEntry;
      if (!/^[0-9a-f]{64}$/.test(outputId) || !Number.isSafeInteger(createdAt)) return undefined;
      const path = this.#pathOf(outputId, 'o');
      const now = dateAt(this.deps.clock.now());
      for (const used of [path, entryPath]) utimesSync(used, now, now);
      return statSync(path).size === size ? { outputId, createdAt, size, path } : undefined;
    } catch {
      return undefined;
    }
  }

  /** Throws `digest_mismatch`, and stores nothing, unless the output has the entry's SHA-256. */
  async put(
    actionId: string,
    { outputId, createdAt }: GoEntry,
    output: AsyncIterable<Uint8Array>,
  ): Promise<LocalGoEntry> {
    const path = this.#pathOf(outputId, 'o');
    const size = await this.#write(path, verified(output, outputId));
    await this.#write(this.#pathOf(actionId, 'a'), [Buffer.from(JSON.stringify({ outputId, createdAt, size }))]);
    return { outputId, createdAt, size, path };
  }

  /** Returns the size of the file. */
  async #write(path: string, pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<number> {
    mkdirSync(dirname(path), { recursive: true });
    const temporary = join(dirname(path), `${uniqueName(this.deps.random)}-t`);
    const file = openSync(temporary, 'wx');
    let size = 0;
    try {
      try {
        for await (const piece of pieces) {
          writeFileSync(file, piece);
          size += piece.length;
        }
      } finally {
        closeSync(file);
      }
      const now = dateAt(this.deps.clock.now());
      utimesSync(temporary, now, now);
      renameSync(temporary, path);
    } catch (error) {
      rmSync(temporary, { force: true });
      throw error;
    }
    this.addedBytes += diskBytes(size);
    return size;
  }

  #pathOf(id: string, kind: 'a' | 'o'): string {
    return join(this.root, id.slice(0, 2), `${id}-${kind}`);
  }
}

async function* verified(pieces: AsyncIterable<Uint8Array>, outputId: string): AsyncGenerator<Uint8Array> {
  const sha256 = createHash('sha256');
  for await (const piece of pieces) {
    sha256.update(piece);
    yield piece;
  }
  const actual = sha256.digest('hex');
  if (actual !== outputId) {
    throw new CairnError('digest_mismatch', `an output hashes to sha256:${actual}, expected sha256:${outputId}`);
  }
}
