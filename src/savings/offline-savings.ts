// Compression and chunk sharing in a store without a server: a backup repository, or a data directory during a restore.
// This process is the only writer and the only collector. It keeps chunk claims as a server does, so a server or an older
// release can take the store over at any time.

import { concurrently } from '../base/async/concurrently.js';
import { yieldTurn } from '../base/async/interruptible.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { savingsLimits } from '../base/limits/savings.js';
import { storeLimits } from '../base/limits/store.js';
import { taskLimits } from '../base/limits/task.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import type { KvStore } from '../meta/kv.js';
import { manifestsReferrer } from '../names/file/file-roots.js';
import { isCompressibleSize } from '../store/cas/encoding/compress-blob.js';
import type { StoredBlob } from '../store/cas/encoding/stored-blobs.js';
import { type CopyTarget, writeFramed } from '../store/copy/copy-target.js';
import type { StoredForm, StoredForms } from '../store/copy/stored-forms.js';
import type { HashSet } from '../store/gc/hash-set.js';
import { CallbackMarks } from '../store/gc/marks.js';
import type { Retention } from '../store/gc/retaining-store.js';
import { type AdoptOptions, adoptChunks } from './adopt-chunks.js';
import { checkChunked } from './check-chunked.js';
import { ChunkClaims } from './chunk-claims.js';
import { allClaims, type Claim } from './claim-rows.js';
import type { SavingsBackend } from './savings-backend.js';

export interface OfflineSavingsDeps {
  readonly store: BlobStore;
  readonly kv: KvStore;
  readonly backend: SavingsBackend;
}

/** Takes a blob that is skipped because of a disk error, which the store does not mark as damage. */
type OnDiskError = (blob: Digest) => void;

/** Such a store needs no GC barrier. */
export function soleWriterRetention(kv: KvStore): Retention {
  return {
    deletedCount: 0,
    async commitRoot(checkBlobs, store) {
      await checkBlobs();
      return store(kv);
    },
    hold: () => () => {},
    release: () => {},
  };
}

export class OfflineSavings {
  readonly target: CopyTarget & Pick<BlobStore, 'open'>;
  readonly #claims: ChunkClaims;

  constructor(private readonly deps: OfflineSavingsDeps) {
    const { store, kv, backend } = deps;
    this.#claims = new ChunkClaims({ backend, kv, blobs: store, retention: soleWriterRetention(kv) });
    this.target = {
      open: (hash) => store.open(hash),
      stat: async (hashes, options) => {
        if (options?.verifies && backend.trustsCopies)
          await concurrently(hashes, taskLimits.backupLookupsCountMax, undefined, (hash) => this.verify(hash));
        return store.stat(hashes, options);
      },
      write: (...call) => store.write(...call),
      writeMany: (...call) => store.writeMany(...call),
      writeFramed: (...call) => writeFramed(store, ...call),
      storeChunked: (digest, manifest, options) => this.#adopt(digest, manifest, { ...options, creates: true }),
    };
  }

  get hasChunked(): boolean {
    return this.deps.backend.store.chunkedCount > 0;
  }

  isChunked(hash: BlobHash): boolean {
    return this.deps.backend.store.findStored(hash)?.encoding === 'chunked';
  }

  async #adopt(digest: Digest, manifest: Manifest, options: AdoptOptions): Promise<void> {
    try {
      await adoptChunks({ ...this.deps, claims: this.#claims }, digest, manifest, options);
    } catch (error) {
      // If this fails too, the next collection releases the claim.
      await this.#claims.release(digest.hash).catch(() => {});
      throw error;
    }
  }

  /** Marks the chunked blobs that lack a chunk as damaged, clears the marks of whole ones, and writes lost claims again. */
  async check(signal?: AbortSignal, onDiskError?: OnDiskError): Promise<void> {
    const { backend, store } = this.deps;
    const deps = { backend, blobs: store, claims: this.#claims, trust: { state: 'trusted' } } as const;
    for await (const blobs of this.#pages(true)) {
      await concurrently(blobs, taskLimits.backupLookupsCountMax, signal, (blob) =>
        checkChunked(deps, blob.hash, () => yieldTurn(signal)).catch(reporting(blob, onDiskError)),
      );
    }
  }

  /** Converts the wanted blobs that the source has converted since they were copied. Their chunks must be stored. */
  async convertLike(
    source: StoredForms,
    wanted: Pick<HashSet, 'has'>,
    signal: AbortSignal,
    onDiskError: OnDiskError,
  ): Promise<void> {
    const { store } = this.deps.backend;
    const { storedBytes } = store.space;
    for await (const page of this.#pages()) {
      const blobs = page.filter((blob) => isConvertible(blob) && wanted.has(blob.hash));
      const forms = blobs.length === 0 ? [] : await source.describe(blobs);
      await concurrently(blobs, savingsLimits.smallCompressionsConcurrencyMax, signal, (blob, at) =>
        this.#convert(blob, forms[at], signal).catch(reporting(blob, onDiskError)),
      );
    }
    if (store.space.storedBytes < storedBytes) await store.reclaim();
  }

  async #convert(blob: StoredBlob, form: StoredForm | undefined, signal: AbortSignal): Promise<void> {
    const { store, forgetPath } = this.deps.backend;
    if (form?.manifest === undefined && !form?.isCompressed) return;
    try {
      if (blob.isPathKnown) await forgetPath?.(blob.hash);
      if (form.manifest === undefined) await store.compress(blob.hash, () => yieldTurn(signal));
      else await this.#adopt(blob, form.manifest, { signal });
    } catch (error) {
      // The blob stays as it is.
      if (errorCode(error) === 'corrupt') await this.verify(blob.hash, signal);
      else if (!['conflict', 'no_space'].includes(errorCode(error))) throw error;
    }
  }

  /** See `EncodableStore.verify`. */
  async verify(hash: BlobHash, signal?: AbortSignal): Promise<void> {
    await this.deps.backend.store.verify(hash, () => yieldTurn(signal));
  }

  /** Adds the chunks of the needed blobs to `needed`. Returns a needed blob whose chunks are unknown, if there is one. */
  async markChunks(needed: HashSet): Promise<BlobHash | undefined> {
    const { backend, kv } = this.deps;
    // Either a record or its claim may have been lost.
    const chunked: Omit<Claim, 'writer'>[] = [];
    for await (const { blob, manifest } of allClaims(kv)) {
      if (backend.store.findStored(blob)?.isDamaged !== false) chunked.push({ blob, manifest });
    }
    for await (const blobs of this.#pages(true)) {
      await concurrently(blobs, taskLimits.backupLookupsCountMax, undefined, async ({ hash: blob }) => {
        const manifest = await backend.store.manifestOf(blob);
        chunked.push(...(manifest === undefined ? await this.#claims.of(blob) : [{ blob, manifest }]));
      });
    }
    const marks = new CallbackMarks((hash) => needed.add(hash));
    // A chunk may be a chunked blob itself, and is then a smaller one.
    for (const { blob, manifest } of chunked.sort((a, b) => b.manifest.bytes - a.manifest.bytes)) {
      if (needed.has(blob) && !(await manifestsReferrer(backend.chunks, [manifest.root]).mark(marks))) return blob;
    }
    return undefined;
  }

  /** Deletes the other chunked blobs and their claims, which must both go before their chunks. Returns their count. */
  async deleteChunkedExcept(needed: Pick<HashSet, 'has'>): Promise<number> {
    const { store, kv, backend } = this.deps;
    let count = 0;
    for await (const blobs of this.#pages(true)) {
      const unneeded = blobs.map(({ hash }) => hash).filter((hash) => !needed.has(hash));
      if (unneeded.length > 0) await store.delete(unneeded);
      count += unneeded.length;
    }
    for await (const { blob } of allClaims(kv)) {
      if (!needed.has(blob) || backend.store.findStored(blob)?.isDamaged === false) await this.#claims.release(blob);
    }
    return count;
  }

  async *#pages(chunkedOnly?: true): AsyncGenerator<readonly StoredBlob[]> {
    if (chunkedOnly && !this.hasChunked) return;
    let after: BlobHash | undefined;
    do {
      const { blobs, next } = await this.deps.backend.store.listStored({ after, chunkedOnly });
      yield blobs;
      after = next;
    } while (after !== undefined);
  }
}

function reporting(blob: Digest, onDiskError: OnDiskError | undefined) {
  return (error: unknown) => {
    if (onDiskError === undefined || errorCode(error) !== 'storage') throw error;
    onDiskError(blob);
  };
}

function isConvertible({ size, encoding, isChunk }: StoredBlob): boolean {
  if (encoding === undefined && isCompressibleSize(size)) return true;
  return encoding !== 'chunked' && !isChunk && size > storeLimits.packedBlobBytesMax;
}
