// Writes the bytes of one upload session. Complete chunks go to the store. The remaining tail goes to the staging area,
// and in a cluster also to the store, so that any node can resume. The session's row is updated last. Chunking resumes
// at the last chunk boundary, so the chunks do not depend on how the upload was split into parts, and completion needs
// no second pass.

import { allDone } from '../../../base/async/all-done.js';
import { agreedTime } from '../../../base/clock.js';
import { type BlobHash, type Digest, formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import type { StagingArea } from '../../../base/store/staging.js';
import { digestChunk } from '../../../format/chunk/chunk.js';
import { ManifestBuilder } from '../../../format/chunk/manifest-builder.js';
import type { Compare, KvStore, Operation } from '../../../meta/kv.js';
import { type ChunkBatch, StoringSink } from '../chunk-sink.js';
import type { ChunkSpill } from '../chunk-spill.js';
import type { Tail } from '../chunk-writer.js';
import { checkChunksDigest } from '../chunks-digest.js';
import { builderReferrer } from '../file-roots.js';
import type { NamedFilesDeps } from '../named-files.js';
import { decodeUploadRow, encodeUploadRow, type TailRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import { StagedTail, TailSpill } from './staged-tail.js';
import { withWholeSize } from './upload-quota.js';

export interface UploadWriterDeps
  extends Pick<NamedFilesDeps, 'store' | 'retention' | 'kv' | 'clock' | 'rules' | 'runs'> {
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

export function putUpload(row: UploadRow): Operation {
  return { kind: 'put', key: uploadKeys.session(row.uploadId), value: encodeUploadRow(row) };
}

function wasOnlyCopied(before: UploadRow, now: UploadRow): boolean {
  const isSame = (property: keyof UploadRow) => before[property] === now[property];
  return now.copy !== undefined && isSame('createdAt') && isSame('expiresAt') && isSame('offset');
}

/** Calls must not overlap, and the last one must be `close`. After a failure, only `close` may be called. */
export class UploadWriter extends StoringSink {
  #held: HeldUpload;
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
    const { store } = deps;
    super(store, builder, deps.runs, held.row.size);
    this.#held = held;
    this.#storedCut = builder.bytes;
    const referrer = builderReferrer(store, builder);
    this.#release = deps.retention.hold({
      mark: (marks) => {
        if (this.#tailBlob !== undefined) marks.add(this.#tailBlob);
        return referrer.mark(marks);
      },
    });
  }

  /** Resumes from the row. The caller must then check `hasLostTail`. */
  static async open(deps: UploadWriterDeps, held: HeldUpload): Promise<UploadWriter> {
    const saved = await deps.kv.get(uploadKeys.chunks(held.row.uploadId));
    const { store } = deps;
    const builder = saved === undefined ? new ManifestBuilder(store) : ManifestBuilder.restore(store, saved.value);
    const writer = new UploadWriter(deps, held, builder);
    try {
      await writer.#findTail();
    } catch (error) {
      await writer.close();
      throw error;
    }
    return writer;
  }

  get row(): UploadRow {
    return this.#held.row;
  }

  /** Whether the row's tail is missing or damaged. */
  get hasLostTail(): boolean {
    return this.row.tail !== undefined && this.#tail === undefined;
  }

  /** Returns the next bytes of the row's tail, with which a `ChunkWriter` resumes. */
  readTail(position: number): Promise<Uint8Array> {
    return this.#tail!.staged.readAt(position);
  }

  /**
   * Makes the bytes durable and updates the row. Throws `conflict` if another process has changed the row, and `no_space`. If
   * the chunks reach the end of the file, throws `digest_mismatch` unless they have `chunksDigest`.
   */
  async save(last: ChunkBatch, rest: Tail | undefined, chunksDigest?: Digest): Promise<UploadRow> {
    const { staging } = this.deps;
    const tail = await this.writeWith(last, () => this.#saveTail(rest));
    const { builder } = this;
    const { uploadId, size } = this.#held.row;
    if (chunksDigest !== undefined && builder.bytes === size)
      await checkChunksDigest(this.store, builder.soFar, chunksDigest);
    const puts: Operation[] = [];
    if (builder.bytes !== this.#storedCut) {
      puts.push({ kind: 'put', key: uploadKeys.chunks(uploadId), value: builder.save() });
    }
    await this.#update({ offset: builder.bytes + (rest?.size ?? 0), tail }, puts);
    this.#storedCut = builder.bytes;
    for (const name of this.#obsolete.splice(0)) await staging.remove(name);
    return this.row;
  }

  /** Shows all nodes that the session is live, without advancing it. Throws like `save`, and may overlap a write. */
  renew(): Promise<void> {
    return this.#update({}, []);
  }

  async #update(change: Partial<UploadRow>, puts: readonly Operation[]): Promise<void> {
    const { kv, clock } = this.deps;
    const { uploadId } = this.row;
    const expiresAt = agreedTime(clock).now + fileLimits.uploadLifetimeMilliseconds;
    const row: UploadRow = { ...this.row, ...change, expiresAt, copy: undefined };
    for (let held = this.#held; ;) {
      const txn = { compares: [uploadUnchanged(held)], success: [putUpload(row), ...puts] };
      const { succeeded, revision } = await withWholeSize(this.deps, held.row, () => kv.txn(txn));
      if (succeeded) {
        this.#held = { row, revision };
        return;
      }
      const item = await kv.get(uploadKeys.session(uploadId));
      if (item === undefined) throw changedByAnother(uploadId);
      held = { row: decodeUploadRow(item.value), revision: item.revision };
      if (!wasOnlyCopied(this.row, held.row)) throw changedByAnother(uploadId);
    }
  }

  /** After a failure: hands the stored chunks to GC. */
  releaseChunks(): void {
    this.#release();
    this.deps.retention.release(builderReferrer(this.store, this.builder));
  }

  override async close(): Promise<void> {
    await super.close();
    this.#release();
    await this.#tail?.staged.close();
  }

  protected override async openSpill(): Promise<ChunkSpill> {
    return new TailSpill(this.store, await this.#openTail());
  }

  async #findTail(): Promise<void> {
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
  }

  /** Opens the tail of the unfinished chunk, first dropping that of an earlier chunk. */
  async #openTail(): Promise<StagedTail> {
    const cut = this.builder.bytes;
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

  async #saveTail(rest: Tail | undefined): Promise<TailRow | undefined> {
    if (!rest?.size) {
      await this.#dropTail();
      return undefined;
    }
    const sha256 = Buffer.from(rest.sha256).toString('hex');
    const staging = this.#stage(rest);
    if (!this.deps.isShared()) return { ...(await (await staging).sync()), sha256 };
    // The blob is durable, so the staged bytes need no sync.
    const [staged, blob] = await allDone<[StagedTail, BlobHash]>([staging, this.#storeTail(rest, staging)]);
    return { ...staged.row, sha256, blob: formatHash(blob) };
  }

  async #stage({ size, unsent }: Tail): Promise<StagedTail> {
    const staged = await this.#openTail();
    await staged.append(unsent.subarray(staged.size - (size - unsent.length)));
    return staged;
  }

  async #storeTail({ size, unsent }: Tail, staging: Promise<StagedTail>): Promise<BlobHash> {
    const { digest } = await (unsent.length === size
      ? this.store.write(unsent, { expect: digestChunk(unsent), isVerified: true, collectable: true })
      : this.store.write((await staging).pieces(), { collectable: true }));
    this.#tailBlob = digest.hash;
    return digest.hash;
  }
}

export function changedByAnother(uploadId: string): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('conflict', 'another request is writing to this upload', { subject });
}

export function incompleteUpload({
  uploadId,
  offset,
  size,
}: Pick<UploadRow, 'uploadId' | 'offset' | 'size'>): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('invalid_argument', `the upload is incomplete: ${offset} of ${size} bytes received`, {
    subject,
  });
}

export function otherOffset({ uploadId, offset }: Pick<UploadRow, 'uploadId' | 'offset'>): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('conflict', `the upload must resume at offset ${offset}`, { subject });
}

export function checkSender(
  { uploadId, sender }: Pick<UploadRow, 'uploadId' | 'sender'>,
  expected: string | undefined,
): void {
  if (expected === undefined || sender === expected) return;
  throw new CairnError('conflict', 'the upload belongs to another sender', {
    subject: { kind: 'upload', id: uploadId },
  });
}

export function refuseUploadInParts({ uploadId, partsCount }: UploadRow): void {
  if (partsCount === undefined) return;
  throw new CairnError('failed_precondition', 'this is a multipart upload, which only an S3 client can continue', {
    subject: { kind: 'upload', id: uploadId },
  });
}
