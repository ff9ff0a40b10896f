// Writes the bytes of one upload session. Complete chunks go to the store. The remaining tail goes to the staging area,
// and in a cluster also to the store, so that any node can resume. The session's row is updated last. Chunking resumes
// at the last chunk boundary, so the chunks do not depend on how the upload was split into parts, and completion needs
// no second pass.

import { type BlobHash, formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import type { StagingArea } from '../../../base/store/staging.js';
import { mib } from '../../../base/units.js';
import { type Manifest, ManifestBuilder } from '../../../format/chunk/manifest-builder.js';
import type { Compare, KvStore, Operation } from '../../../meta/kv.js';
import { ChunkWriter } from '../chunk-writer.js';
import { builderReferrer } from '../file-roots.js';
import type { FileServiceDeps } from '../file-service.js';
import { decodeUploadRow, encodeUploadRow, type TailRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import { StagedTail, TailSpill } from './staged-tail.js';

/**
 * An upload session that receives data continuously saves its progress once both this many bytes and this much time
 * have passed. For a fast sender, syncing more often costs more than resending after a crash.
 */
export const uploadSaveBytes = 64 * mib;
export const uploadSaveMilliseconds = 1000;

export interface UploadWriterDeps extends Pick<FileServiceDeps, 'store' | 'retention' | 'kv' | 'clock' | 'budget'> {
  readonly staging: StagingArea;
  /** Whether other nodes, which share the store and the metadata but not the staging area, may resume an upload. */
  readonly isShared: () => boolean;
}

/** A session's row as last read or written, with the revision for the next compare-and-swap. */
export interface HeldUpload {
  readonly row: UploadRow;
  readonly revision: number;
}

/** Throws `not_found` if there is no such session. */
export async function readUpload(kv: KvStore, uploadId: string): Promise<HeldUpload> {
  const item = isUploadId(uploadId) ? await kv.get(uploadKeys.session(uploadId)) : undefined;
  if (item === undefined) throw noSuchUpload(uploadId);
  return { row: decodeUploadRow(item.value), revision: item.revision };
}

export function noSuchUpload(uploadId: string): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('not_found', `upload ${JSON.stringify(uploadId)} not found`, { subject });
}

export function isUploadId(text: string): boolean {
  return /^u_[0-9a-f]{32}$/.test(text);
}

export function uploadUnchanged({ row, revision }: HeldUpload): Compare {
  return { key: uploadKeys.session(row.uploadId), target: 'revision', is: '=', value: revision };
}

/** Calls must not overlap, and the last one must be `close`. After a failure, only `close` may be called. */
export class UploadWriter {
  readonly #writer: ChunkWriter;
  #held: HeldUpload;
  #savedAt: number;
  /** The offset of the unfinished chunk when the session's chunks were last saved. */
  #storedCut: number;
  #tail: { readonly cut: number; readonly staged: StagedTail } | undefined;
  /** Superseded tails. They are removed after the next save, since the row may still name one. */
  #obsolete: string[] = [];
  /** The blob that holds the last saved tail. */
  #tailBlob: BlobHash | undefined;
  /** Releases the GC hold on blobs that the row does not reference yet. */
  readonly #release: () => void;

  private constructor(
    private readonly deps: UploadWriterDeps,
    held: HeldUpload,
    builder: ManifestBuilder,
  ) {
    const { store, budget } = deps;
    this.#held = held;
    this.#savedAt = deps.clock.monotonic();
    this.#storedCut = builder.bytes;
    const openSpill = async () => new TailSpill(store, await this.#openTail());
    this.#writer = new ChunkWriter({ store, chunking: held.row.chunking, budget, openSpill, builder });
    const referrer = builderReferrer(store, builder);
    this.#release = deps.retention.hold({
      mark: (marks) => {
        if (this.#tailBlob !== undefined) marks.add(this.#tailBlob);
        return referrer.mark(marks);
      },
    });
  }

  /** Resumes from the row. If the tail is missing or damaged, `offset` is less than the row's offset. */
  static async open(deps: UploadWriterDeps, held: HeldUpload): Promise<UploadWriter> {
    const saved = await deps.kv.get(uploadKeys.chunks(held.row.uploadId));
    const { store } = deps;
    const builder = saved === undefined ? new ManifestBuilder(store) : ManifestBuilder.restore(store, saved.value);
    const writer = new UploadWriter(deps, held, builder);
    try {
      await writer.#takeTail();
    } catch (error) {
      await writer.close();
      throw error;
    }
    return writer;
  }

  get held(): HeldUpload {
    return this.#held;
  }

  /** Bytes so far, including those that are not durable yet. */
  get offset(): number {
    return this.#writer.builder.bytes + this.#writer.openBytes;
  }

  /** Whether enough bytes and enough time have accumulated to justify a checkpoint. */
  get isSaveDue(): boolean {
    return (
      this.offset - this.#held.row.offset >= uploadSaveBytes &&
      this.deps.clock.monotonic() - this.#savedAt >= uploadSaveMilliseconds
    );
  }

  /** Throws `invalid_argument` if the bytes exceed the session's declared size. */
  async take(bytes: Uint8Array): Promise<void> {
    const { uploadId, size } = this.#held.row;
    if (this.offset + bytes.length > size) {
      const subject = { kind: 'upload', id: uploadId } as const;
      throw new CairnError('invalid_argument', `received more than the upload's declared size of ${size} bytes`, {
        subject,
      });
    }
    await this.#writer.take(bytes);
  }

  /** Makes all bytes durable and updates the row. Throws `conflict` if another process has changed the row. */
  async save(): Promise<void> {
    const { kv, clock, staging } = this.deps;
    await this.#writer.settle();
    const tail = await this.#saveTail();
    const { builder } = this.#writer;
    const { uploadId } = this.#held.row;
    const expiresAt = clock.now() + fileLimits.uploadLifetimeMilliseconds;
    const row: UploadRow = { ...this.#held.row, offset: this.offset, tail, expiresAt };
    const puts: Operation[] = [{ kind: 'put', key: uploadKeys.session(uploadId), value: encodeUploadRow(row) }];
    if (builder.bytes !== this.#storedCut) {
      puts.push({ kind: 'put', key: uploadKeys.chunks(uploadId), value: builder.save() });
    }
    const { succeeded, revision } = await kv.txn({ compares: [uploadUnchanged(this.#held)], success: puts });
    if (!succeeded) throw changedByAnother(uploadId);
    this.#held = { row, revision };
    this.#savedAt = clock.monotonic();
    this.#storedCut = builder.bytes;
    for (const name of this.#obsolete.splice(0)) await staging.remove(name);
  }

  /** Completes the last chunk and the manifest, and resolves when they are durable. Does not update the row. */
  finish(): Promise<Manifest> {
    return this.#writer.finish();
  }

  async close(): Promise<void> {
    await this.#writer.discard();
    this.#release();
    await this.#tail?.staged.close();
  }

  async #takeTail(): Promise<void> {
    const { tail } = this.#held.row;
    if (tail === undefined) return;
    const { staging, store } = this.deps;
    let staged = await StagedTail.open(staging, tail);
    if (staged === undefined || !(await staged.isIntact())) {
      await staged?.close();
      staged = await StagedTail.fetch(staging, tail, store);
    }
    if (staged === undefined) {
      this.#obsolete.push(tail.name);
      return;
    }
    this.#tail = { cut: this.#storedCut, staged };
    for await (const piece of staged.pieces()) await this.#writer.take(piece);
  }

  /** Opens the tail of the unfinished chunk, first dropping that of an earlier chunk. */
  async #openTail(): Promise<StagedTail> {
    const cut = this.#writer.builder.bytes;
    if (this.#tail?.cut !== cut) {
      await this.#dropTail();
      const name = `${this.#held.row.uploadId}.${cut}`;
      this.#tail = { cut, staged: await StagedTail.create(this.deps.staging, name) };
    }
    return this.#tail!.staged;
  }

  async #dropTail(): Promise<void> {
    const tail = this.#tail;
    this.#tail = undefined;
    await tail?.staged.close();
    if (tail !== undefined) this.#obsolete.push(tail.staged.name);
  }

  async #saveTail(): Promise<TailRow | undefined> {
    const size = this.#writer.openBytes;
    if (size === 0) {
      await this.#dropTail();
      return undefined;
    }
    const staged = await this.#openTail();
    for (const bytes of this.#writer.openBytesFrom(staged.size)) await staged.append(bytes);
    const sha256 = Buffer.from(this.#writer.openSha256()).toString('hex');
    const row = { ...(await staged.sync()), sha256 };
    if (!this.deps.isShared()) return row;
    const { digest } = await this.deps.store.write(staged.pieces(), { collectable: true });
    this.#tailBlob = digest.hash;
    return { ...row, blob: formatHash(digest.hash) };
  }
}

export function changedByAnother(uploadId: string): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('conflict', 'another request is writing to this upload', { subject });
}
