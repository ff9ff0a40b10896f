// The downloads that become local copies. All readers of a blob follow one download, which runs at the link's pace, and
// continues if they leave, since they may retry. Its bytes are unchecked: the local store and each reader hash them.

import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { tierLimits } from '../base/limits/tier.js';
import { freeBuffer } from '../base/node/buffers.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { TemporaryFiles } from '../store/cas/files/temporary-files.js';
import { GrowingBlob } from './growing-blob.js';
import { Transfer, type TransferDeps } from './transfer.js';

/** Concurrent downloads that become copies. Further blobs are only passed on. */
const upstreamFetchesCountMax = 512;

export interface CopyDeps {
  readonly local: BlobStore;
  readonly temporary: Pick<TemporaryFiles, 'create' | 'remove'>;
  /** Larger blobs get no local copy. */
  readonly copyBytesMax: number;
  /** A local copy could not be written or removed. The request succeeds anyway. */
  onLocalFailure(error: unknown): void;
}

export interface Download {
  /** Stops short after a failure of the upstream or the disk. */
  readonly bytes: Pick<GrowingBlob, 'length' | 'reaches' | 'read'>;
  /** Resolves when the copy is stored or has failed. */
  readonly settled: Promise<void>;
  /** Must be called once for each `join`. */
  leave(): Promise<void>;
}

interface Running extends Download {
  readonly transfer: Transfer;
  usersCount: number;
}

export class Downloads {
  readonly #running = new Map<string, Running>();
  /** The sizes of the blobs that have a temporary file. */
  #reservedBytes = 0;

  constructor(private readonly deps: CopyDeps & TransferDeps) {}

  has(hash: BlobHash): boolean {
    return this.#running.has(hashKey(hash));
  }

  /** Joins or starts the blob's download, and then owns `begun`. Undefined if the blob can get no copy now. */
  join(digest: Digest, begun?: Transfer): Download | undefined {
    const known = this.#running.get(hashKey(digest.hash));
    if (known !== undefined) begun?.cancel();
    const download = known ?? this.#start(digest, begun);
    if (download !== undefined) download.usersCount++;
    return download;
  }

  #start(digest: Digest, begun: Transfer | undefined): Running | undefined {
    const { temporary, copyBytesMax, onLocalFailure } = this.deps;
    const { size } = digest;
    const fits = size <= copyBytesMax && this.#reservedBytes + size <= tierLimits.tierSizeFactorMin * copyBytesMax;
    if (!fits || this.#running.size >= upstreamFetchesCountMax) return undefined;
    this.#reservedBytes += size;
    const bytes = new GrowingBlob(temporary, size);
    const transfer = begun ?? new Transfer(this.deps, digest, { start: 0, end: size }, 'plain');
    const download: Running = {
      bytes,
      transfer,
      usersCount: 1,
      settled: this.#copy(digest, transfer, bytes).then(() => {
        this.#running.delete(hashKey(digest.hash));
        return download.leave();
      }),
      leave: async () => {
        if (--download.usersCount > 0) return;
        this.#reservedBytes -= size;
        await bytes.remove().catch(onLocalFailure);
      },
    };
    this.#running.set(hashKey(digest.hash), download);
    return download;
  }

  async #copy(digest: Digest, transfer: Transfer, bytes: GrowingBlob): Promise<void> {
    const { local, onLocalFailure } = this.deps;
    let hasStopped = false;
    const storing = bytes.copyTo(local, digest).catch((error: unknown) => {
      if (!hasStopped) onLocalFailure(error);
    });
    // Each reader then requests the rest by itself, and gets the upstream's error if there still is one.
    const next = () => transfer.next().catch(() => undefined);
    try {
      for (let piece = await next(); piece !== undefined; piece = await next()) {
        await bytes.append(piece);
        freeMessageOf(piece);
      }
    } catch (error) {
      onLocalFailure(error);
    }
    transfer.cancel();
    hasStopped = bytes.length < digest.size;
    bytes.end(hasStopped ? 'stopped' : 'complete');
    await storing;
  }

  async close(): Promise<void> {
    const running = [...this.#running.values()];
    for (const { transfer } of running) transfer.cancel();
    await Promise.all(running.map(({ settled }) => settled));
  }
}

/** A field's tag and length. */
const fieldHeadBytesMax = 6;

/** Frees the message that the piece came in, unless that has other fields, which may still be in use. */
function freeMessageOf({ buffer, length }: Uint8Array): void {
  if (buffer.byteLength - length <= fieldHeadBytesMax) freeBuffer(new Uint8Array(buffer));
}
