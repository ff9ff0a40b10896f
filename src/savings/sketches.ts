// Decides which large, incompressible blobs are worth cutting. Such a blob reads fastest as one file, and cutting it saves
// space only if it shares chunks. Its *sketch* is its few smallest chunk hashes (a bottom-k sample, as in Broder's
// MinHash), so two blobs with many common chunks almost surely have one in both sketches, wherever their edits are.
//
// Sketches are metadata rows, so that a blob is read once, and finds relatives on other nodes and after a restart. They
// are hints and protect nothing: a lost one is computed again.

import { inBatches } from '../base/async/in-batches.js';
import { blobPieces } from '../base/blob-pieces.js';
import type { BlobHandle, BlobStore } from '../base/blob-store.js';
import { concatBytes } from '../base/bytes.js';
import { type BlobHash, hashHex, hashKey, hashLength, parseHash, toHash } from '../base/digest.js';
import { limits } from '../base/limits.js';
import { createCutter } from '../format/chunk/chunking.js';
import { wholeChunks } from '../format/chunk/cutter.js';
import { hashBytes } from '../lib/blake3/hasher.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import { samplesShrink } from '../store/cas/encoding/compress-blob.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';
import type { StoredBlob } from '../store/cas/encoding/stored-blobs.js';
import { rootRows } from '../store/gc/root-rows.js';
import type { SavingsBackend } from './savings-backend.js';

const prefix = 'retain/sketch/';

export interface SketchesDeps {
  readonly backend: Pick<SavingsBackend, 'store'>;
  /** All blobs of the deployment. A lookup must not count as a use. */
  readonly blobs: Pick<BlobStore, 'stat'>;
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  readonly averageBytes: number;
}

/** The sketches as one pass sees them. */
export class Sketches {
  /** By the blob's `hashKey`. */
  readonly #sketches = new Map<string, Uint8Array>();
  /** How often each chunk occurs in all sketches, by its `fingerprint`. */
  readonly #counts = new Map<number, number>();
  readonly #deferred: StoredBlob[] = [];

  private constructor(
    private readonly deps: SketchesDeps,
    private readonly pause: Pause,
  ) {}

  /** Also removes the sketches of blobs that are gone. */
  static async load(deps: SketchesDeps, pause: Pause): Promise<Sketches> {
    const sketches = new Sketches(deps, pause);
    for await (const rows of rootRows(deps.kv, prefix, { pause })) {
      const hashes = rows.map(({ key }) => parseHash(keyText(key).slice(prefix.length)));
      for (const [index, stat] of (await deps.blobs.stat(hashes)).entries()) {
        if (stat === undefined) await sketches.remove(hashes[index]!);
        else sketches.#add(hashes[index]!, rows[index]!.value);
      }
    }
    return sketches;
  }

  /** Returns false if the blob is to be cut in any case. Otherwise it has a sketch now, and `related` decides. */
  async defers(blob: StoredBlob): Promise<boolean> {
    if (blob.size < limits.sketchedBlobBytesMin) return false;
    if (!this.#sketches.has(hashKey(blob.hash)) && !(await this.#create(blob.hash))) return false;
    this.#deferred.push(blob);
    return true;
  }

  /** Yields the deferred blobs with a sampled chunk that occurs twice, or that is already stored. */
  async *related(): AsyncGenerator<StoredBlob> {
    for await (const blobs of inBatches(this.#deferred, limits.rootsPerTurnCountMax)) {
      const samples = blobs.map(({ hash }) => chunksOf(this.#sketches.get(hashKey(hash))!));
      const stats = await this.deps.blobs.stat(samples.flat());
      for (const [index, chunks] of samples.entries()) {
        const isStored = stats.splice(0, chunks.length).some((stat) => stat !== undefined);
        if (isStored || chunks.some((chunk) => this.#counts.get(fingerprint(chunk))! > 1)) yield blobs[index]!;
      }
      await this.pause();
    }
  }

  /** Removes the row. Once a blob is cut, its relatives find the chunks themselves. */
  async remove(blob: BlobHash): Promise<void> {
    await this.deps.kv.txn({ success: [{ kind: 'delete', range: { start: keyOf(blob) } }] });
  }

  async #create(blob: BlobHash): Promise<boolean> {
    if (this.#sketches.size >= limits.sketchesCountMax) return false;
    const handle = await this.deps.backend.store.openStored(blob);
    try {
      if (handle === undefined || (await samplesShrink(handle))) return false;
      const value = await this.#compute(handle);
      await this.deps.kv.txn({ success: [{ kind: 'put', key: keyOf(blob), value }] });
      this.#add(blob, value);
      return true;
    } finally {
      await handle?.close();
    }
  }

  /** A chunk that the blob repeats is also repeated in the sketch. */
  async #compute(handle: BlobHandle): Promise<Uint8Array> {
    const cutter = createCutter({ kind: 'fastcdc', averageBytes: this.deps.averageBytes });
    let smallest: BlobHash[] = [];
    for await (const chunk of wholeChunks(blobPieces(handle), cutter)) {
      smallest = [...smallest, hashBytes(chunk)].sort(Buffer.compare).slice(0, limits.sketchChunksCount);
      await this.pause();
    }
    return concatBytes(smallest);
  }

  #add(blob: BlobHash, sketch: Uint8Array): void {
    this.#sketches.set(hashKey(blob), sketch);
    for (const chunk of chunksOf(sketch).map(fingerprint)) this.#counts.set(chunk, (this.#counts.get(chunk) ?? 0) + 1);
  }
}

function keyOf(blob: BlobHash): Uint8Array {
  return textKey(prefix + hashHex(blob));
}

function chunksOf(sketch: Uint8Array): BlobHash[] {
  return Array.from({ length: sketch.length / hashLength }, (_, index) =>
    toHash(sketch.subarray(hashLength * index, hashLength * (index + 1))),
  );
}

/** The last 48 bits, since the first bits of the smallest hashes are mostly zero. */
function fingerprint(chunk: BlobHash): number {
  return chunk.subarray(-6).reduce((number, byte) => 256 * number + byte, 0);
}
