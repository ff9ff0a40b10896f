// The BLAKE3 digest of a file version's whole content. Uploads do not compute it. That of a single chunk is in the
// manifest. A longer file is read once, on the first request, and the result is saved in the version's row, so that it
// is backed up and deleted with the version.

import { yieldTurn } from '../../base/async/interruptible.js';
import { NameLocks } from '../../base/async/name-locks.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { type Digest, emptyDigest, toDigest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import { unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { type FileInfo, fileNotFound, manifestOfFile } from './file-info.js';
import { decodeVersionRow, encodeVersionRow, fileKeys } from './file-rows.js';
import { listChunks } from './list-chunks.js';
import { hasAllChunks } from './missing-chunks.js';
import type { OpenFile } from './open-file.js';

/** Pieces that the whole server reads concurrently for digests. */
const fileDigestReadsConcurrencyMax = 4;

export interface FileDigestsDeps {
  readonly store: BlobStore;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  /** Throws while the server must not change its data. */
  readonly refuseWrites: () => void;
  open(info: FileInfo): OpenFile;
}

export class FileDigests {
  /** Concurrent requests for a version wait for the first, and then find its result. */
  readonly #versions = new NameLocks();
  /** Taken for each piece, so that a huge file does not keep others waiting. */
  readonly #reads = new Semaphore(fileDigestReadsConcurrencyMax);

  constructor(private readonly deps: FileDigestsDeps) {}

  /** Throws `not_found` if the version has been deleted, and `corrupt` if it must be read and is damaged. */
  async of(info: FileInfo, signal?: AbortSignal): Promise<Digest> {
    const { store, kv } = this.deps;
    const { fileId, version, size, chunkCount } = info;
    if (chunkCount === 0) return emptyDigest;
    if (chunkCount === 1) return (await listChunks(store, manifestOfFile(info), 0, 1))[0]!.digest;
    return this.#versions.hold(`${fileId}@${version}`, async () => {
      const item = await kv.get(fileKeys.version(fileId, version));
      if (item === undefined) throw fileNotFound(fileId);
      const { hash } = decodeVersionRow(item.value);
      if (hash !== undefined) return toDigest(hash, size);
      const digest = await this.#compute(info, signal);
      await this.save(info, digest);
      return digest;
    });
  }

  /** For callers that skip the upload of an equal file. Undefined for a damaged one, which that upload would repair. */
  async ofIntact(info: FileInfo, signal?: AbortSignal): Promise<Digest | undefined> {
    try {
      return (await hasAllChunks(this.deps.store, info.manifest, signal)) ? await this.of(info, signal) : undefined;
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      return undefined;
    }
  }

  /** Records a digest that the server has verified. If the metadata takes no writes, a later request computes it again. */
  async save({ fileId, version }: FileInfo, { hash }: Digest): Promise<void> {
    const { kv, refuseWrites } = this.deps;
    const key = fileKeys.version(fileId, version);
    try {
      refuseWrites();
      const item = await kv.get(key);
      if (item === undefined) return;
      const value = encodeVersionRow({ ...decodeVersionRow(item.value), hash });
      // The condition keeps a deleted version from coming back.
      await kv.txn({ compares: [unchanged(key, item)], success: [{ kind: 'put', key, value }] });
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
    }
  }

  async #compute(info: FileInfo, signal: AbortSignal | undefined): Promise<Digest> {
    const pieces = this.deps.open(info).bytes(undefined, { signal, recycles: true });
    const hasher = createHasher();
    const hashPiece = async () => {
      await yieldTurn(signal);
      const { done, value } = await pieces.next();
      if (!done) hasher.update(value);
      return !done;
    };
    try {
      for (let more = true; more;) more = await this.#reads.run(hashPiece);
    } catch (error) {
      hasher.discard();
      await pieces.return(undefined);
      throw error;
    }
    return hasher.digest();
  }
}
