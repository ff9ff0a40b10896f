// What the model stores: new bytes, edits of earlier ones, and the same bytes again.

import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { textBytes } from '../../support/content/text-bytes.js';
import type { SeededRandom } from '../../support/simulation/random.js';

/** By path. A file, a value or a blob has the one path `content`. */
export type Files = Readonly<Record<string, Buffer>>;

export interface Content {
  readonly files: Files;
  /** Equal for equal files. */
  readonly fingerprint: string;
  readonly size: number;
  /** For a cache entry: the directory, and the list of paths that has selected `files` from it. */
  readonly saved?: { readonly directory: Files; readonly paths: readonly string[] };
  /** For a stream: what each write has appended. */
  readonly records?: readonly Buffer[];
}

export function contentOf(files: Files): Content {
  const entries = Object.entries(files).sort(([a], [b]) => a.localeCompare(b));
  return {
    files,
    fingerprint: hash('sha1', entries.map(([path, bytes]) => path + hash('sha1', bytes)).join()).slice(0, 10),
    size: entries.reduce((sum, [, bytes]) => sum + bytes.length, 0),
  };
}

export const bytesOf = ({ files }: Content): Buffer => files.content!;

export const plainContent = (bytes: Buffer): Content => contentOf({ content: bytes });

export const includes = ({ files }: Content, part: Buffer): boolean =>
  Object.values(files).some((bytes) => bytes.includes(part));

export async function writeDirectory(directory: string, files: Files): Promise<string> {
  for (const [path, bytes] of Object.entries(files)) {
    await mkdir(dirname(join(directory, path)), { recursive: true });
    await writeFile(join(directory, path), bytes);
  }
  return directory;
}

export async function readDirectory(directory: string): Promise<Files> {
  const files: Record<string, Buffer> = {};
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) files[relative(directory, path)] = await readFile(path);
  }
  return files;
}

/** They lie on both sides of each limit in `lowered-limits.ts`. */
const sizesMax = [0, 100, 100, 3000, 3000, 3000, 30_000, 30_000, 90_000, 90_000, 300_000, 300_000];
const recentCountMax = 10;
export const treePaths = ['a', 'ab', 'sub/b', 'sub/deep/c', 'sub/deep/d'];

export class Contents {
  readonly #recent: Buffer[] = [];

  constructor(private readonly random: SeededRandom) {}

  /** With `base`, the result is often an edit of it. */
  bytes(base?: Buffer, sizeMax = this.random.pick(sizesMax)): Buffer {
    const { random } = this;
    if (this.#recent.length > 0 && random.chance(0.3)) return random.pick(this.#recent);
    const bytes =
      base !== undefined && base.length > 20_000 && random.chance(0.6) ? this.#edit(base) : this.#new(sizeMax);
    if (this.#recent.push(bytes) > recentCountMax) this.#recent.shift();
    return bytes;
  }

  /** The content of a kind that has only bytes. */
  plain(base?: Content): Content {
    return plainContent(this.bytes(base && bytesOf(base)));
  }

  /** With `base`, most files stay as they are. */
  directory(base: Files = {}): Files {
    const { random } = this;
    const next = (path: string) =>
      base[path] !== undefined && random.chance(0.7)
        ? base[path]
        : this.bytes(base[path], path === 'a' ? random.pick(sizesMax) : 3000);
    return Object.fromEntries(treePaths.map((path) => [path, next(path)]));
  }

  /** The first bytes are random also in a text, so that they identify it in a response. */
  #new(sizeMax: number): Buffer {
    const { random } = this;
    if (sizeMax === 0) return Buffer.alloc(0);
    const size = random.between(sizeMax / 2, sizeMax);
    return Buffer.concat([random.bytes(8), random.chance(0.3) ? textBytes(random, size) : random.bytes(size)]);
  }

  #edit(base: Buffer): Buffer {
    const { random } = this;
    const at = random.between(8, base.length);
    return Buffer.concat([base.subarray(0, at), random.bytes(20), base.subarray(at + random.pick([0, 20, 5000]))]);
  }
}
