// Uploads the small blobs that the server lacks, each once, while the caller reads the next ones.

import { yieldTurn } from '../../base/async/interruptible.js';
import { TaskGroup } from '../../base/async/task-group.js';
import { type Digest, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { NamedBlob } from '../../base/store/blob-store.js';
import { kib } from '../../base/units.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { BlobClient } from '../blob-client.js';
import type { UploadWindow } from './upload-window.js';

/** A batch is one query and, on a fast link, at most one write. Short batches let the upload start early, and pass nginx's default limit of 1 MiB. */
const batchBytesMax = 1000 * kib;
/** More than the digest and the framing of a blob in a write. */
const blobFramingBytes = 64;
const batchesInFlightCountMax = 16;

export class ChunkUploads {
  uploadedBytes = 0;
  mayQuery = true;
  readonly #tasks = new TaskGroup(batchesInFlightCountMax);
  readonly #seen = new Set<string>();
  #batch: NamedBlob[] = [];
  /** Includes duplicates, so that a run of them neither blocks the event loop nor keeps many buffers alive. */
  #batchBytes = 0;

  constructor(
    private readonly client: Pick<BlobClient, 'missing' | 'putSmall'>,
    private readonly window: UploadWindow,
    private readonly signal: AbortSignal,
    private readonly onDone: (bytes: number) => void,
  ) {}

  /** Applies backpressure. The bytes must not change afterwards. */
  async add(bytes: Uint8Array): Promise<Digest> {
    if (this.#batchBytes + bytes.length + this.#batch.length * blobFramingBytes > batchBytesMax) await this.#start();
    const digest = digestBlob(bytes);
    const key = hashKey(digest.hash);
    if (!this.#seen.has(key)) this.#batch.push({ digest, bytes });
    this.#seen.add(key);
    this.#batchBytes += bytes.length;
    return digest;
  }

  /** Resolves when the server has acknowledged every blob. */
  async finish(): Promise<void> {
    await this.#start();
    await this.#tasks.drain();
  }

  /** Waits for the calls in flight, and never rejects. */
  settled(): Promise<void> {
    return this.#tasks.drain().catch(() => {});
  }

  async #start(): Promise<void> {
    const [batch, bytes] = [this.#batch, this.#batchBytes];
    [this.#batch, this.#batchBytes] = [[], 0];
    await this.#tasks.start(async () => {
      await this.window.send(await this.#missing(batch), (blobs) => this.#write(blobs));
      this.onDone(bytes);
    });
    await yieldTurn(this.signal);
  }

  async #write(blobs: NamedBlob[]): Promise<void> {
    for (const [index, outcome] of (await this.client.putSmall(blobs, { signal: this.signal })).entries()) {
      if (outcome instanceof CairnError) throw outcome;
      this.uploadedBytes += blobs[index]!.bytes.length;
    }
  }

  /** A caller that may not read sends everything. */
  async #missing(batch: NamedBlob[]): Promise<NamedBlob[]> {
    if (!this.mayQuery) return batch;
    try {
      const digests = batch.map(({ digest }) => digest);
      const missing = new Set(
        (await this.client.missing(digests, { signal: this.signal })).map(({ hash }) => hashKey(hash)),
      );
      return batch.filter(({ digest }) => missing.has(hashKey(digest.hash)));
    } catch (error) {
      if (errorCode(error) !== 'permission_denied') throw error;
      this.mayQuery = false;
      return batch;
    }
  }
}
