// Resumable uploads. A session uploads one file of known size, in order, over any number of requests and server
// restarts. Its offset counts the durable bytes, and decreases only if staged bytes are lost or damaged. After the last
// byte the client completes the session, which commits a version of the file. Idle sessions expire.
// The whole size counts in the name's quotas from the start.

import { emptyDigest, hashesEqual } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { isWithin, rowCost, type Within } from '../../../base/names/namespace.js';
import { decodeWriter, encodeWriter, type Writer } from '../../../base/names/writer.js';
import { uniqueName } from '../../../base/random.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { absent, prefixRange } from '../../../meta/keys.js';
import type { Operation } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import { FileCatalog } from '../file-catalog.js';
import type { PageOf, PageRequest, StoredFile } from '../file-info.js';
import { checkContentType, checkFileName } from '../file-name.js';
import type { FileServiceDeps } from '../file-service.js';
import { firstChunks } from '../list-chunks.js';
import { MinReplicasStore } from '../min-replicas-store.js';
import { refuseMissingChunks } from '../missing-chunks.js';
import { readPage, resolvePage } from '../page.js';
import type { ExtraTxn } from '../put-versions.js';
import {
  decodeDoneRow,
  decodeUploadRow,
  encodeUploadRow,
  type UploadInfo,
  type UploadMetadata,
  type UploadRow,
  uploadKeys,
} from '../upload-rows.js';
import type { Condition } from '../version-adder.js';
import { type PartSink, receivePart, withResumedWriter } from './receive-part.js';
import { type ReceivedChunk, receivedChunks } from './received-chunks.js';
import { type UploadLease, UploadLeases } from './upload-leases.js';
import { deletesOf, dropUpload, sweepUploads } from './upload-sweep.js';
import {
  changedByAnother,
  type HeldUpload,
  isUploadId,
  noSuchUpload,
  readUpload,
  UploadWriter,
  type UploadWriterDeps,
  uploadUnchanged,
} from './upload-writer.js';

/** No upload session expires this soon after startup, so that clients can resume after any length of downtime. */
export const uploadStartupGraceMilliseconds = 3600 * 1000;
/** Interval of the scan for expired upload sessions. */
const uploadSweepMilliseconds = 600_000;

export interface UploadSessionsDeps extends FileServiceDeps, Pick<UploadWriterDeps, 'staging' | 'isShared'> {}

export interface CompletedUpload extends StoredFile {
  readonly metadata: UploadMetadata | undefined;
}

export interface CreateUploadOptions {
  /** Replaces the session that has this ID, finished or not. By default, the ID is random. */
  readonly uploadId?: string | undefined;
  /** Becomes the writer of the version. */
  readonly writer?: Writer | undefined;
  readonly partBytesMax?: number | undefined;
  readonly contentType?: string | undefined;
  /** What to do if the name is taken. Checked when the session is created, and again when it is completed. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  readonly sender?: string | undefined;
  readonly metadata?: UploadMetadata | undefined;
  /** The minimum number of replicas of all acknowledged bytes; see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
}

export interface AppendOptions {
  readonly sender?: string | undefined;
  /** Throws `conflict` unless the last sender had this name. */
  readonly after?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** A precondition on the current session. If it throws, nothing is changed. */
  readonly when?: ((current: UploadInfo) => void) | undefined;
}

export class UploadSessions {
  readonly #catalog: FileCatalog;
  readonly #leases: UploadLeases;
  /** A grace period after startup, since clients could not resume while the server was down. */
  readonly #expiresFrom: number;
  #closed = false;
  #sweeps: Task | undefined;

  constructor(private readonly deps: UploadSessionsDeps) {
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.#leases = new UploadLeases(deps.clock);
    this.#expiresFrom = deps.clock.now() + uploadStartupGraceMilliseconds;
  }

  /** Deletes expired sessions now and every `uploadSweepMilliseconds`, until `close`. */
  startSweeping(tasks: TaskRunner): void {
    this.#sweeps = tasks.add({
      name: 'upload-expiry',
      intervalMilliseconds: uploadSweepMilliseconds,
      run: () => this.sweep(),
    });
    void this.#sweeps.runNow();
  }

  /**
   * Throws `invalid_argument` for an invalid name, size or part size, `already_exists` if the name is taken and
   * `ifExists` is `fail`, and `failed_precondition` if `copiesMin` exceeds the replication factor.
   */
  async create(name: string, size: number, options: CreateUploadOptions = {}): Promise<UploadInfo> {
    const { partBytesMax, contentType, ifExists = 'version', sender, metadata, copiesMin } = options;
    checkFileName(name);
    checkContentType(contentType);
    if (!Number.isSafeInteger(size) || size < 0) throw noSize('file_size', size);
    if (partBytesMax !== undefined && !(Number.isSafeInteger(partBytesMax) && partBytesMax > 0)) {
      throw noSize('chunk_size', partBytesMax);
    }
    await this.#catalog.checkNew({ name, ifExists });
    if (copiesMin) await this.#storeFor({ copiesMin }).stat([emptyDigest.hash], { intent: 'hold' });
    const { kv, clock, random, chunking } = this.deps;
    if (options.uploadId !== undefined) {
      await this.abort(options.uploadId).catch((error: unknown) => {
        if (errorCode(error) !== 'not_found') throw error;
      });
    }
    const { uploadId = `u_${uniqueName(random)}` } = options;
    const createdAt = clock.now();
    const expiresAt = createdAt + fileLimits.uploadLifetimeMilliseconds;
    const row: UploadRow = {
      uploadId,
      name,
      size,
      partBytesMax,
      contentType,
      ifExists,
      sender,
      metadata,
      copiesMin,
      by: encodeWriter(options.writer),
      chunking,
      createdAt,
      expiresAt,
      offset: 0,
      tail: undefined,
    };
    const put: Operation = { kind: 'put', key: uploadKeys.session(uploadId), value: encodeUploadRow(row) };
    this.deps.rules.checkSize?.(size);
    await this.#charge(row, async () => {
      const forget: Operation = { kind: 'delete', range: { start: uploadKeys.done(uploadId) } };
      const replacing = { compares: [absent(put.key)], success: [put, forget] };
      const { succeeded } = await kv.txn(options.uploadId === undefined ? { success: [put] } : replacing);
      if (!succeeded) throw changedByAnother(uploadId);
    });
    return this.#info(row);
  }

  /** Throws `no_space` if a file of this size would exceed a quota now. */
  async checkQuota(name: string, size: number): Promise<void> {
    checkFileName(name);
    await this.deps.rules.checkQuota(name, rowCost(size));
  }

  /** A client that starts over leaves its session behind. The new one replaces it, if the quota cannot take both. */
  async #charge({ name, size }: UploadRow, commit: () => Promise<unknown>): Promise<void> {
    const { rules, kv } = this.deps;
    try {
      await rules.charge(name, rowCost(size), commit);
    } catch (error) {
      if (!(error instanceof CairnError && error.code === 'no_space' && error.subject?.kind === 'namespace'))
        throw error;
      const idle: UploadRow[] = [];
      for await (const { value } of rowsIn(kv, prefixRange(uploadKeys.sessions()))) {
        const row = decodeUploadRow(value);
        if (row.name === name && !this.#leases.isHeld(row.uploadId)) idle.push(row);
      }
      if (idle.length === 0) throw error;
      const addedBytes = idle.reduce((bytes, row) => bytes - rowCost(row.size), rowCost(size));
      await rules.charge(name, Math.max(0, addedBytes), async () => {
        for (const { uploadId } of idle) await this.abort(uploadId).catch(() => Promise.reject(error));
        await commit();
      });
    }
  }

  /** Throws `not_found` if there is no such session, or it is complete. */
  async info(uploadId: string): Promise<UploadInfo> {
    return this.#info((await readUpload(this.deps.kv, uploadId)).row);
  }

  /** The name of the file that a session uploads or has uploaded. Undefined if there is no such session. */
  async nameOf(uploadId: string): Promise<string | undefined> {
    if (!isUploadId(uploadId)) return undefined;
    const open = await this.deps.kv.get(uploadKeys.session(uploadId));
    if (open !== undefined) return decodeUploadRow(open.value).name;
    const done = await this.deps.kv.get(uploadKeys.done(uploadId));
    return done && (await this.#catalog.find(decodeDoneRow(done.value).fileId)).info.name;
  }

  /** Lists the unfinished sessions, sorted by id. */
  async list({ within, ...request }: PageRequest & Within = {}): Promise<PageOf<UploadInfo>> {
    const resolved = resolvePage(request);
    const { kv } = this.deps;
    const range = prefixRange(uploadKeys.sessions());
    if (within !== undefined) {
      // Sessions are stored by id, so all have to be read.
      const { page, pageSize, skip } = resolved;
      const items: UploadInfo[] = [];
      let total = 0;
      for await (const { value } of rowsIn(kv, range)) {
        const row = decodeUploadRow(value);
        if (isWithin(within, row.name) && total++ >= skip && items.length < pageSize) items.push(this.#info(row));
      }
      return { items, total, page, pageSize };
    }
    const rows = (await readPage(kv, range, resolved)).map(({ value }) => decodeUploadRow(value));
    return {
      items: rows.map((row) => this.#info(row)),
      total: await kv.count(range),
      page: resolved.page,
      pageSize: resolved.pageSize,
    };
  }

  /** Checksums of all bytes that are durable, in order. Throws `not_found` if there is no such session. */
  chunks(uploadId: string, request: PageRequest = {}): Promise<PageOf<ReceivedChunk>> {
    return receivedChunks(this.deps, uploadId, request);
  }

  /**
   * Appends a part at the session's offset, and resolves when it is durable. Throws `conflict` for any other offset, or
   * while another request is appending. Throws `invalid_argument` if the part or the file would be too long; only bytes
   * saved before that point are kept. If the source fails, saves the bytes received and rethrows its error.
   */
  async append(
    uploadId: string,
    offset: number,
    source: AsyncIterable<Uint8Array>,
    options: AppendOptions = {},
  ): Promise<UploadInfo> {
    return receivePart(this.deps, await this.beginPart(uploadId, offset, options), source, options.signal);
  }

  /** The first step of `append`, for `receivePart` in another thread. */
  async beginPart(uploadId: string, offset: number, { when, sender, after }: AppendOptions): Promise<PartSink> {
    const { release, ...lease } = await this.#takeLease(uploadId);
    try {
      const held = await readUpload(this.deps.kv, uploadId);
      when?.(this.#info(held.row));
      if (held.row.offset !== offset) throw otherOffset(held.row);
      if (after !== undefined && held.row.sender !== after) throw changedByAnother(uploadId);
      const writer = await this.#openWriter({ ...held, row: { ...held.row, sender } });
      return {
        row: writer.row,
        readTail: (position) => writer.readTail(position),
        write: (batch) => writer.write(batch),
        spill: (bytes) => writer.spill(bytes),
        endSpill: (sha256) => writer.endSpill(sha256),
        save: async (last, tail) => this.#info(await writer.save(last, tail)),
        close: () => writer.close().finally(release),
        ...lease,
      };
    } catch (error) {
      release();
      throw error;
    }
  }

  /**
   * Commits the file or its new version. Throws `invalid_argument` if bytes are missing, and `already_exists` if the
   * name is taken and `ifExists` is `fail`. Idempotent for `uploadLifetimeMilliseconds`, unless the file is deleted. `when`
   * is a precondition on the existing file.
   */
  async complete(uploadId: string, { when }: { readonly when?: Condition | undefined } = {}): Promise<CompletedUpload> {
    return this.#working(uploadId, async () => {
      const done = await this.#findDone(uploadId);
      if (done !== undefined) return done;
      try {
        return await this.#complete(await readUpload(this.deps.kv, uploadId), when);
      } catch (error) {
        // The client may be retrying after a lost connection to another server, which has since completed the upload.
        const doneThere = await this.#findDone(uploadId).catch(() => undefined);
        if (doneThere === undefined) throw error;
        return doneThere;
      }
    });
  }

  /** Whether the upload is complete, and the name for which it was made no longer has its content. */
  async isSuperseded(uploadId: string, nameOf: (upload: CompletedUpload) => string): Promise<boolean> {
    const done = await this.#findDone(uploadId);
    if (done === undefined) return false;
    const latest = await this.#catalog.findByName(nameOf(done));
    return latest === undefined || !hashesEqual(latest.manifest, done.manifest);
  }

  /** Returns the earlier result of `complete`, if there is one. */
  async #findDone(uploadId: string): Promise<CompletedUpload | undefined> {
    const item = isUploadId(uploadId) ? await this.deps.kv.get(uploadKeys.done(uploadId)) : undefined;
    if (item === undefined) return undefined;
    const { fileId, version, metadata } = decodeDoneRow(item.value);
    const { info, manifest } = await this.#catalog.find(fileId, version);
    return { ...info, chunks: await firstChunks(this.deps.store, manifest), metadata };
  }

  async #complete(held: HeldUpload, when: Condition | undefined): Promise<CompletedUpload> {
    const { store, staging, budget } = this.deps;
    const { uploadId, size, offset, tail, name, contentType, ifExists, metadata } = held.row;
    if (offset < size) {
      const subject = { kind: 'upload', id: uploadId } as const;
      throw new CairnError('invalid_argument', `the upload is incomplete: ${offset} of ${size} bytes received`, {
        subject,
      });
    }
    const writer = await this.#openWriter(held);
    try {
      const manifest = await withResumedWriter(writer, budget, async (rest) => writer.finish(await rest.finish()));
      const { deletedCount } = this.deps.retention;
      await refuseMissingChunks(store, manifest).catch(async (error: unknown) => {
        // Only a new upload can replace the missing blobs. Drop the session, or clients would keep resuming it.
        if (errorCode(error) === 'conflict') await dropUpload(this.deps, held);
        throw error;
      });
      const extra = this.#endOf(held);
      const added = { name, manifest, contentType, ifExists, when, extra, deletedCount };
      const info = await this.#catalog.addCharged({ ...added, writer: decodeWriter(held.row.by) });
      if (tail !== undefined) await staging.remove(tail.name);
      return { ...info, chunks: await firstChunks(store, manifest), metadata };
    } finally {
      await writer.close();
    }
  }

  /** Deletes a session, interrupting any request that is appending to it. Throws `not_found`. */
  async abort(uploadId: string, { when }: Pick<AppendOptions, 'when'> = {}): Promise<void> {
    if (when !== undefined) when(await this.info(uploadId));
    await this.#leases.interrupt(uploadId, new CairnError('canceled', 'the upload was aborted'));
    await this.#working(uploadId, async () => {
      const held = await readUpload(this.deps.kv, uploadId);
      when?.(this.#info(held.row));
      await dropUpload(this.deps, held);
      this.deps.rules.onFreed?.(held.row.name);
    });
  }

  /** Deletes the record of a completed session, but not its file. Throws `not_found`. */
  async forget(uploadId: string): Promise<void> {
    const key = uploadKeys.done(uploadId);
    if (!isUploadId(uploadId) || (await this.deps.kv.get(key)) === undefined) throw noSuchUpload(uploadId);
    await this.deps.kv.txn({ success: [{ kind: 'delete', range: { start: key } }] });
  }

  /** Interrupts in-flight requests, and waits until the bytes that they received are durable. */
  async close(): Promise<void> {
    this.#closed = true;
    await Promise.all([this.#sweeps?.close(), this.#leases.interruptAll(closedError())]);
  }

  /** Deletes expired sessions. Rejects if that fails. */
  async sweep(): Promise<void> {
    await sweepUploads({
      ...this.deps,
      expiresFrom: this.#expiresFrom,
      unlessHeld: async (uploadId, work) => {
        this.#sweeps?.progress();
        if (!this.#closed && !this.#leases.isHeld(uploadId)) await this.#working(uploadId, work);
      },
    });
  }

  async #working<T>(uploadId: string, work: () => Promise<T>): Promise<T> {
    const { release } = await this.#takeLease(uploadId);
    return work().finally(release);
  }

  async #takeLease(uploadId: string): Promise<UploadLease> {
    if (this.#closed) throw closedError();
    const lease = await this.#leases.take(uploadId);
    if (!this.#closed) return lease;
    // `close` was called while this request waited for the previous holder.
    lease.release();
    throw closedError();
  }

  /** If staged bytes were lost, rewinds the session's offset and throws `conflict`. */
  async #openWriter(held: HeldUpload): Promise<UploadWriter> {
    const writer = await UploadWriter.open({ ...this.deps, store: this.#storeFor(held.row) }, held);
    if (!writer.hasLostTail) return writer;
    try {
      throw otherOffset(await writer.save({ chunks: [], bytes: new Uint8Array(0) }, undefined));
    } finally {
      await writer.close();
    }
  }

  #storeFor({ copiesMin }: Pick<UploadRow, 'copiesMin'>): BlobStore {
    return copiesMin ? new MinReplicasStore(this.deps.store, copiesMin) : this.deps.store;
  }

  /** The writes that end the session atomically with the commit of its version. */
  #endOf(held: HeldUpload): ExtraTxn {
    const { uploadId, metadata } = held.row;
    const { kv, clock } = this.deps;
    const expiresAt = clock.now() + fileLimits.uploadLifetimeMilliseconds;
    return {
      compares: [uploadUnchanged(held)],
      operations: ({ fileId, version }) => [
        ...deletesOf(uploadId),
        {
          kind: 'put',
          key: uploadKeys.done(uploadId),
          value: encodeUploadRow({ fileId, version, expiresAt, metadata }),
        },
      ],
      check: async () => {
        if ((await readUpload(kv, uploadId)).revision !== held.revision) throw changedByAnother(uploadId);
      },
    };
  }

  #info(row: UploadRow): UploadInfo {
    const { uploadId, name, size, offset, partBytesMax, contentType, createdAt } = row;
    const { ifExists, sender, metadata, copiesMin } = row;
    const expiresAt = Math.max(row.expiresAt, this.#expiresFrom);
    return {
      uploadId,
      name,
      size,
      offset,
      partBytesMax,
      contentType,
      createdAt,
      expiresAt,
      ifExists,
      sender,
      metadata,
      copiesMin,
    };
  }
}

function otherOffset({ uploadId, offset }: UploadRow): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('conflict', `the upload must resume at offset ${offset}`, { subject });
}

function noSize(parameter: string, value: number): CairnError {
  const subject = { kind: 'parameter', id: parameter } as const;
  return new CairnError('invalid_argument', `invalid ${parameter}: ${value}`, { subject });
}

function closedError(): CairnError {
  return new CairnError('unavailable', 'the server is stopping');
}
