// Writes the outboard of a large blob during its upload, from the hashing that gives its digest. The file is optional: after
// any failure it is dropped and hashing continues, so no method rejects. Calls must not overlap.

import type { Digest } from '../../../base/digest.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { Hasher } from '../../../lib/blake3/hash-engine.js';
import { parentBytes, SubtreeHasher } from '../../../lib/blake3/slice/subtree-hasher.js';
import { TreeHasher } from '../../../lib/blake3/slice/tree-hasher.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { TemporaryFiles } from '../files/temporary-files.js';
import { outboardPath } from './outboard-paths.js';

/** Whether a blob of this size gets its outboard before its first slice. A declared size may exceed that of any blob. */
export function needsEarlyOutboard(size: number): boolean {
  return size > storeLimits.lazyOutboardBlobBytesMax && size <= protocolLimits.blobBytesMax;
}

export class UploadOutboard {
  readonly #unwritten: { readonly parents: Uint8Array; readonly index: number }[] = [];
  /** Created with the first parents, so that a declared size alone costs no descriptor. */
  #file: OpenFile | undefined;
  #isDiscarded = false;

  private constructor(
    private readonly files: TemporaryFiles,
    private readonly subtrees: SubtreeHasher,
    private readonly declaredSize: number,
  ) {}

  /** Undefined without WebAssembly SIMD. */
  static async begin(files: TemporaryFiles, declaredSize: number): Promise<UploadOutboard | undefined> {
    const subtrees = await SubtreeHasher.load().catch(() => undefined);
    return subtrees && new UploadOutboard(files, subtrees, declaredSize);
  }

  /** Call once. The hasher's parents stay in memory until the next `flush`. */
  createHasher(): Hasher {
    return new TreeHasher(this.subtrees, this.declaredSize, (parents, index) => {
      if (!this.#isDiscarded) this.#unwritten.push({ parents, index });
    });
  }

  async flush(): Promise<void> {
    try {
      for (const { parents, index } of this.#unwritten.splice(0)) {
        this.#file ??= await this.files.create();
        await this.#file.write([parents], index * parentBytes);
      }
    } catch {
      await this.discard();
    }
  }

  /** Moves the file into place, if the blob has its declared size. Call after the blob's commit. */
  async publish({ hash, size }: Digest): Promise<void> {
    await this.flush();
    if (this.#file === undefined || size !== this.declaredSize) return;
    try {
      await this.files.move(this.#file, outboardPath(this.files.storeDirectory, hash));
      this.#file = undefined;
    } catch {
      await this.discard();
    }
  }

  /** Removes the file unless it was published. Must always be called. */
  async discard(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    this.#isDiscarded = true;
    // If this fails, the next start empties `temp/`.
    if (file !== undefined) await this.files.remove(file).catch(() => {});
  }
}
