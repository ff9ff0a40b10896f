// Resumable uploads. A session uploads one file of known size, in order, over any number of requests and server
// restarts. Its offset counts the durable bytes, and decreases only if staged bytes are lost, or can never fit. After the last
// byte the client completes the session, which commits a version of the file. Idle sessions expire.
// The sessions that take numbered parts instead are filled and completed by `MultipartUploads`.
// A request that names its sender cannot complete or abort the session of another. Errors name no stored chunk, because
// another sender may have sent it.

import { Semaphore } from '../../../base/async/semaphore.js';
import { agreedTime } from '../../../base/clock.js';
import { type Digest, emptyDigest } from '../../../base/digest.js';
import { CairnError, errorCode, quotaRefusal, rethrowWithoutDigests } from '../../../base/errors.js';
import { isWithin, rowCost, type Within } from '../../../base/names/namespace.js';
import { decodeWriter, encodeWriter, isSameWriter, type Writer } from '../../../base/names/writer.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { mib } from '../../../base/units.js';
import { prefixRange } from '../../../meta/keys.js';
import type { FilePiece } from '../chunk-writer.js';
import { FileCatalog } from '../file-catalog.js';
import type { PageOf, PageRequest } from '../file-info.js';
import { checkContentType, checkFileName } from '../file-name.js';
import { withMinReplicas } from '../min-replicas-store.js';
import type { NamedFilesDeps } from '../named-files.js';
import { resolvePage } from '../page.js';
import { checkS3Headers } from '../s3-headers.js';
import {
  decodeDoneRow,
  decodeUploadRow,
  type UploadInfo,
  type UploadMetadata,
  type UploadRow,
  uploadKeys,
} from '../upload-rows.js';
import type { NoOptions, VersionOptions } from '../version-options.js';
import { MultipartUploads } from './multipart-uploads.js';
import { type PartOptions, type PartSink, receivePart } from './receive-part.js';
import { type ReceivedChunk, receivedChunks, withClaimant } from './received-chunks.js';
import { isDiskFull, type SessionDisk } from './session-disk.js';
import { type CompletedUpload, type CompleteUploadOptions, UploadCompleter } from './upload-completer.js';
import { ignoreNotFound, isOverQuota, UploadCreator, type UploadPlacement } from './upload-creator.js';
import { type FoundUploads, findUploads, scanUploads, UploadIndex } from './upload-index.js';
import { type UploadLease, UploadLeases } from './upload-leases.js';
import { copyOf, expiryOf, isSupersededByCopy, unreservedBytes } from './upload-quota.js';
import { UploadRepeats } from './upload-repeats.js';
import { dropUpload, rewindUpload, sweepUploads } from './upload-sweep.js';
import {
  changedByAnother,
  checkSender,
  type HeldUpload,
  isUploadId,
  noSuchUpload,
  otherOffset,
  putUpload,
  readUpload,
  refuseUploadInParts,
  UploadWriter,
  type UploadWriterDeps,
  uploadUnchanged,
} from './upload-writer.js';

/** No upload session expires this soon after startup, so that clients can resume after any length of downtime. */
export const uploadStartupGraceMilliseconds = 3600 * 1000;
/** Interval of the scan for expired upload sessions. */
const uploadSweepMilliseconds = 600_000;
/** A session that cannot fit the disk is deleted from this offset on. Below it, it only loses its bytes. */
const deletedUploadBytesMin = 16 * mib;

/** The IDs of unfinished uploads in one refusal, which travel in a header. */
const refusalUploadsCountMax = 32;

export interface UploadSessionsDeps extends NamedFilesDeps, Pick<UploadWriterDeps, 'staging' | 'isShared'> {
  /** Undefined unless the chunks go to this server's disk, and it is no cache. */
  readonly disk?: SessionDisk | undefined;
  /** Pass the one that the quotas use. */
  readonly index?: UploadIndex;
}

export interface UploadQuery extends PageRequest, Within {
  /** Only the sessions of this file. Those with bytes come first, and among them the most recently active. */
  readonly name?: string | undefined;
}

/** The namespaces in which a caller may list sessions, and those in which it may abort them. Undefined stands for all. */
export interface SessionRights {
  readonly lists: Within['within'];
  readonly aborts: Within['within'];
}

/** A session stores its options, and applies them again when it is completed. It cannot store `when`. */
export interface CreateUploadOptions extends Omit<VersionOptions, 'when'>, UploadPlacement {
  readonly when?: undefined;
  readonly partBytesMax?: number | undefined;
  /** The session takes numbered parts, and its size must be 0. */
  readonly inParts?: boolean | undefined;
  readonly sender?: string | undefined;
  readonly metadata?: UploadMetadata | undefined;
  /** With these, the refusal by a quota names the sessions that the caller can abort to make room. */
  readonly rights?: SessionRights | undefined;
}

export interface AppendOptions extends PartOptions {
  readonly sender?: string | undefined;
  /** Throws `conflict` unless the last sender had this name. */
  readonly after?: string | undefined;
  /** A precondition on the current session. If it throws, nothing is changed. */
  readonly when?: ((current: UploadInfo) => void) | undefined;
  /** Set if the part may name stored chunks with checksums that its caller only claims. */
  readonly claimant?: { readonly writer: Writer | undefined } | undefined;
  /** If the part ends the file, the session is deleted unless all its chunks have this digest. See `checkChunksDigest`. */
  readonly chunksDigest?: Digest | undefined;
}

export class UploadSessions {
  readonly repeats: UploadRepeats;
  readonly multipart: MultipartUploads;
  readonly #catalog: FileCatalog;
  readonly #index: UploadIndex;
  readonly #leases: UploadLeases;
  readonly #creator: UploadCreator;
  readonly #completer: UploadCompleter;
  /** A grace period after startup, since clients could not resume while the server was down. */
  readonly #expiresFrom: number;
  /** Deleting one session may make room for the others. */
  readonly #spaceChecks = new Semaphore(1);
  #closed = false;
  #sweeps: Task | undefined;

  constructor(private readonly deps: UploadSessionsDeps) {
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.repeats = new UploadRepeats(deps, this.#catalog);
    this.#index = deps.index ?? new UploadIndex(deps.kv);
    this.#leases = new UploadLeases(deps.clock);
    this.#creator = new UploadCreator({
      ...deps,
      index: this.#index,
      leases: this.#leases,
      abort: (uploadId) => this.abort(uploadId),
      append: ({ uploadId, offset, sender }, bytes) => this.append(uploadId, offset, bytes, { sender }),
      checkOpen: () => this.#checkOpen(),
    });
    const completing = { ...deps, catalog: this.#catalog, openWriter: (held: HeldUpload) => this.#openWriter(held) };
    this.#completer = new UploadCompleter(completing);
    this.multipart = new MultipartUploads({
      ...completing,
      index: this.#index,
      completer: this.#completer,
      abort: (uploadId) => this.abort(uploadId),
      working: (uploadId, work) => this.#working(uploadId, work),
      checkOpen: () => this.#checkOpen(),
    });
    this.#expiresFrom = agreedTime(deps.clock).now + uploadStartupGraceMilliseconds;
  }

  /** Deletes expired sessions now and every `uploadSweepMilliseconds`, until `close`. */
  startSweeping(tasks: TaskRunner): void {
    this.#sweeps = tasks.add({
      name: 'upload-expiry',
      intervalMilliseconds: uploadSweepMilliseconds,
      run: async () => void (await this.sweep()),
    });
    void this.#sweeps.runNow();
  }

  /**
   * Throws `invalid_argument` for an invalid name, size or part size, `already_exists` if the name is taken and
   * `ifExists` is `fail`, and `failed_precondition` if `copiesMin` exceeds the replication factor.
   */
  async create(name: string, size: number, options: CreateUploadOptions = {}): Promise<UploadInfo> {
    const {
      partBytesMax,
      inParts,
      contentType,
      s3Headers,
      ifExists = 'version',
      sender,
      metadata,
      copiesMin,
      writer,
      expectedSha256,
      idempotencyKey,
      rights,
      ...placement
    } = options;
    placement satisfies NoOptions<'when'>;
    checkFileName(name);
    checkContentType(contentType);
    checkS3Headers(s3Headers);
    if (!Number.isSafeInteger(size) || size < 0) throw noSize('file_size', size);
    if (partBytesMax !== undefined && !(Number.isSafeInteger(partBytesMax) && partBytesMax > 0)) {
      throw noSize('chunk_size', partBytesMax);
    }
    await this.#catalog.checkNew({ name, ifExists, idempotencyKey });
    if (copiesMin) await withMinReplicas(this.deps.store, copiesMin).stat([emptyDigest.hash], { intent: 'hold' });
    const { rules, chunking, disk } = this.deps;
    rules.checkSize?.(size);
    const by = encodeWriter(writer);
    const terms = {
      name,
      size,
      partsCount: inParts ? 0 : undefined,
      partBytesMax,
      contentType,
      s3Headers,
      ifExists,
      sender,
      metadata,
      copiesMin,
      expectedSha256,
      idempotencyKey,
      by,
      chunking,
      yieldsQuota: placement.group !== undefined || undefined,
      exceedsDisk: (await disk?.canHold(size)) === false || undefined,
    };
    try {
      return this.#info(await this.#creator.create(terms, placement));
    } catch (cause) {
      if (rights === undefined || !isOverQuota(cause)) throw cause;
      const uploadIds = await this.#abortableIn(cause.subject.id, rights, writer);
      throw quotaRefusal(cause.subject.id, cause.message, { cause, subject: { ...cause.subject, uploadIds } });
    }
  }

  /** An ID lets any writer continue its session. So a caller gets only those that it may list, or has created. */
  async #abortableIn(
    namespace: string,
    { lists, aborts }: SessionRights,
    writer: Writer | undefined,
  ): Promise<string[]> {
    const uploadIds: string[] = [];
    for await (const { row } of (await this.#index.within([namespace])).sessions) {
      const mayKnow = isWithin(lists, row.name) || isSameWriter(writer, decodeWriter(row.by));
      if (mayKnow && isWithin(aborts, row.name) && uploadIds.push(row.uploadId) === refusalUploadsCountMax) break;
    }
    return uploadIds;
  }

  /** Throws `no_space` if a file of this size would exceed a quota now. */
  async checkQuota(name: string, size: number): Promise<void> {
    checkFileName(name);
    await this.deps.rules.checkQuota(name, rowCost(size));
  }

  /** The ID of the group's session that has received bytes last. */
  async latestOf(group: string): Promise<string | undefined> {
    return (await findUploads(this.deps.kv, group, ({ offset }) => offset > 0))[0]?.row.uploadId;
  }

  /** Throws `not_found` if there is no such session, or it is complete. */
  async info(uploadId: string): Promise<UploadInfo> {
    await this.#leases.untilSaved(uploadId);
    return this.#info((await readUpload(this.deps.kv, uploadId)).row);
  }

  /** The file's name and the creator of a session, finished or not. Undefined if there is no such session. */
  async originOf(uploadId: string): Promise<{ name: string; creator: Writer | undefined } | undefined> {
    if (!isUploadId(uploadId)) return undefined;
    const open = await this.deps.kv.get(uploadKeys.session(uploadId));
    if (open !== undefined) {
      const { name, by } = decodeUploadRow(open.value);
      return { name, creator: decodeWriter(by) };
    }
    const done = await this.deps.kv.get(uploadKeys.done(uploadId));
    if (done === undefined) return undefined;
    const { fileId, by } = decodeDoneRow(done.value);
    return { name: (await this.#catalog.find(fileId)).info.name, creator: decodeWriter(by) };
  }

  /** Lists the unfinished sessions, sorted by id, without those that a copy has superseded. `total` may count some of those. */
  async list(query: UploadQuery = {}): Promise<PageOf<UploadInfo>> {
    const { page, pageSize, skip } = resolvePage(query);
    const { sessions, count } = await this.#find(query);
    const items: UploadInfo[] = [];
    let [total, readCount] = [0, 0];
    for await (const { row } of sessions) {
      if (count !== undefined && items.length === pageSize)
        return { items, total: total + Math.max(0, (await count()) - readCount), page, pageSize };
      readCount++;
      if (await isSupersededByCopy(this.deps.kv, row)) continue;
      if (total++ >= skip && items.length < pageSize) items.push(this.#info(row));
    }
    return { items, total, page, pageSize };
  }

  async #find({ name, within }: UploadQuery): Promise<FoundUploads> {
    const { kv } = this.deps;
    if (name !== undefined) {
      checkFileName(name);
      const named = isWithin(within, name) ? await this.#namedOnceSaved(name) : [];
      return { sessions: named.sort((a, b) => Math.sign(b.row.offset) - Math.sign(a.row.offset)), count: undefined };
    }
    if (within !== undefined) return this.#index.within(within);
    return { sessions: scanUploads(kv, ''), count: () => kv.count(prefixRange(uploadKeys.sessions())) };
  }

  /** A client that resumes starts over if the offset advances after it has read this list. */
  async #namedOnceSaved(name: string): Promise<HeldUpload[]> {
    const named = await this.#index.named(name);
    if (!named.some(({ row }) => this.#leases.isHeld(row.uploadId))) return named;
    await Promise.all(named.map(({ row }) => this.#leases.untilSaved(row.uploadId)));
    return this.#index.named(name);
  }

  /** See `receivedChunks`. */
  chunks(uploadId: string, request: PageRequest = {}, reader?: Writer): Promise<PageOf<ReceivedChunk>> {
    return receivedChunks(this.deps, uploadId, request, reader);
  }

  /**
   * Appends a part at the session's offset, and resolves when it is durable. Throws `conflict` for any other offset, or
   * while another request is appending. Throws `invalid_argument` if the part or the file would be too long; only bytes
   * saved before that point are kept. If the source fails, saves the bytes received and rethrows its error.
   * Throws `no_space` if the session has given up its reservation, and its missing bytes no longer fit into a quota.
   */
  async append(
    uploadId: string,
    offset: number,
    source: AsyncIterable<FilePiece>,
    options: AppendOptions = {},
  ): Promise<UploadInfo> {
    return receivePart(this.deps, await this.beginPart(uploadId, offset, options), source, options);
  }

  /** The first step of `append`, for `receivePart` in another thread. */
  async beginPart(uploadId: string, offset: number, options: AppendOptions): Promise<PartSink> {
    const { when, sender, after, claimant, chunksDigest } = options;
    this.deps.refuseWrites();
    const { release, ...lease } = await this.#takeLease(uploadId, options.signal);
    try {
      const held = await readUpload(this.deps.kv, uploadId);
      refuseUploadInParts(held.row);
      when?.(this.#info(held.row));
      if (held.row.offset !== offset) throw otherOffset(held.row);
      if (after !== undefined && held.row.sender !== after) throw changedByAnother(uploadId);
      const neededBytes = await unreservedBytes(this.deps, held.row);
      if (neededBytes > 0) await this.deps.rules.checkQuota(held.row.name, neededBytes);
      const row = claimant === undefined ? held.row : withClaimant(held.row, claimant.writer);
      const writer = await this.#openWriter({ ...held, row: { ...row, sender } });
      const failed = async (error: unknown) => {
        if (chunksDigest !== undefined && errorCode(error) === 'digest_mismatch') await this.#dropWrong(writer);
        return this.#dropIfBlocking(writer, error);
      };
      return {
        row: writer.row,
        readTail: (position) => writer.readTail(position),
        write: (batch) => writer.write(batch).catch(failed),
        spill: (bytes) => writer.spill(bytes).catch(failed),
        endSpill: (sha256) => writer.endSpill(sha256).catch(failed),
        reuse: (chunks) => writer.reuse(chunks).catch(failed),
        save: async (last, tail) => this.#info(await writer.save(last, tail, chunksDigest).catch(failed)),
        renew: () => writer.renew(),
        close: () => writer.close().finally(release),
        ...lease,
      };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Clients would otherwise keep resuming a session that has wrong bytes. */
  async #dropWrong(writer: UploadWriter): Promise<void> {
    writer.releaseChunks();
    await dropUpload(this.deps, await readUpload(this.deps.kv, writer.row.uploadId));
    this.deps.rules.onFreed?.(writer.row.name);
  }

  /**
   * Rethrows the error of a part. On a full disk, discards an upload that was larger than the free space from its start.
   * Otherwise its bytes would keep the disk full until it expires.
   */
  async #dropIfBlocking(writer: UploadWriter, error: unknown): Promise<never> {
    const { disk, kv, rules } = this.deps;
    if (!isDiskFull(error) || disk === undefined) throw error;
    const { uploadId, name, size, offset, exceedsDisk } = writer.row;
    disk.forgetFreeSpace();
    // GC takes only the chunks that the row does not reference.
    writer.releaseChunks();
    if (!exceedsDisk || offset === 0) throw error;
    const isDeleted = offset >= deletedUploadBytesMin;
    const drop = isDeleted ? dropUpload : rewindUpload;
    const dropping = this.#spaceChecks.run(async () => {
      if (await disk.canHold(size - offset)) return false;
      await drop(this.deps, await readUpload(kv, uploadId));
      // Its sources hold the same chunks, and cannot fit either.
      for (let source = await this.#sourceOf(writer.row); source; source = await this.#sourceOf(source.row))
        await drop(this.deps, source);
      rules.onFreed?.(name);
      return true;
    });
    if (!(await dropping.catch(() => false))) throw error;
    const message = `the file does not fit on the server's disk, so its upload was ${isDeleted ? 'deleted' : 'reset to offset 0'}: free some space, and upload it again`;
    throw new CairnError('no_space', message, { cause: error });
  }

  /**
   * Commits the file or its new version. Throws `invalid_argument` if bytes are missing, and `already_exists` if the
   * name is taken and `ifExists` is `fail`. Idempotent for `uploadLifetimeMilliseconds`, unless the file is deleted.
   * A session whose content lacks the checksum with which it was created is deleted.
   */
  async complete(uploadId: string, options: CompleteUploadOptions = {}): Promise<CompletedUpload> {
    return this.#working(uploadId, () => this.#completer.complete(uploadId, options));
  }

  /** See `UploadCompleter.findDone`. */
  findDone(uploadId: string, options?: CompleteUploadOptions): Promise<CompletedUpload | undefined> {
    return this.#completer.findDone(uploadId, options);
  }

  /**
   * Deletes a session, interrupting any request that is appending to it. Throws `not_found`. With `sender`, throws `conflict`
   * unless the last sender had this name.
   */
  async abort(uploadId: string, { when, sender }: Pick<AppendOptions, 'when' | 'sender'> = {}): Promise<void> {
    const check = (current: UploadInfo) => {
      checkSender(current, sender);
      when?.(current);
    };
    if (when !== undefined || sender !== undefined) check(await this.info(uploadId));
    await this.#leases.interrupt(uploadId, new CairnError('canceled', 'the upload was aborted'));
    await this.#working(uploadId, async () => {
      let held: HeldUpload;
      do {
        held = await readUpload(this.deps.kv, uploadId);
        check(this.#info(held.row));
      } while (!(await dropUpload(this.deps, held)));
      this.deps.rules.onFreed?.(held.row.name);
      await this.#restoreSourceOf(held.row);
    });
  }

  /** Gives the source of an aborted copy its whole lifetime back. */
  async #restoreSourceOf(aborted: UploadRow): Promise<void> {
    const source = await this.#sourceOf(aborted);
    if (source === undefined) return;
    const { row } = source;
    const success = [putUpload({ ...row, copy: { ...row.copy!, expiresAt: row.expiresAt } })];
    const lease = this.#leases.borrow(row.uploadId);
    await this.deps.kv.txn({ compares: [uploadUnchanged(source)], success }).finally(() => lease?.release());
  }

  /** The session that this one has superseded, unless its sender has returned. */
  async #sourceOf({ uploadId, copiedFrom }: UploadRow): Promise<HeldUpload | undefined> {
    if (copiedFrom === undefined) return undefined;
    const source = await readUpload(this.deps.kv, copiedFrom).catch(ignoreNotFound);
    return source && copyOf(source.row)?.uploadId === uploadId && !this.#leases.isActive(copiedFrom)
      ? source
      : undefined;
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

  /** Deletes expired sessions, and repairs the index. Rejects if that fails. Returns what `sweepUploads` does. */
  async sweep(): Promise<number> {
    const heldCount = await sweepUploads({
      ...this.deps,
      expiresFrom: this.#expiresFrom,
      unlessHeld: async (uploadId, work) => {
        this.#sweeps?.progress();
        if (!this.#closed && !this.#leases.isHeld(uploadId)) await this.#working(uploadId, work);
      },
    });
    await this.#index.repair();
    return heldCount;
  }

  async #working<T>(uploadId: string, work: () => Promise<T>): Promise<T> {
    const { release } = await this.#takeLease(uploadId);
    return work().finally(release);
  }

  #checkOpen(): void {
    if (this.#closed) throw closedError();
  }

  async #takeLease(uploadId: string, signal?: AbortSignal): Promise<UploadLease> {
    this.#checkOpen();
    const lease = await this.#leases.take(uploadId, signal);
    if (!this.#closed) return lease;
    // `close` was called while this request waited for the previous holder.
    lease.release();
    throw closedError();
  }

  /** If staged bytes were lost, rewinds the session's offset and throws `conflict`. */
  async #openWriter(held: HeldUpload): Promise<UploadWriter> {
    const writer = await UploadWriter.open(
      { ...this.deps, store: withMinReplicas(this.deps.store, held.row.copiesMin) },
      held,
    ).catch(rethrowWithoutDigests);
    if (!writer.hasLostTail) return writer;
    try {
      throw otherOffset(await writer.save({ chunks: [], bytes: new Uint8Array(0) }, undefined));
    } finally {
      await writer.close();
    }
  }

  #info(row: UploadRow): UploadInfo {
    const { uploadId, name, size, offset, partBytesMax, contentType, createdAt } = row;
    const { ifExists, sender, metadata, copiesMin, copiedFrom } = row;
    const expiresAt = Math.max(expiryOf(row), this.#expiresFrom);
    return {
      uploadId,
      name,
      size,
      offset: row.partsCount === undefined ? offset : size,
      partBytesMax,
      contentType,
      createdAt,
      expiresAt,
      ifExists,
      sender,
      metadata,
      copiesMin,
      copiedFrom,
      namesChunks: row.claimedBy !== undefined,
    };
  }
}

function noSize(parameter: string, value: number): CairnError {
  const subject = { kind: 'parameter', id: parameter } as const;
  return new CairnError('invalid_argument', `invalid ${parameter}: ${value}`, { subject });
}

function closedError(): CairnError {
  return new CairnError('unavailable', 'the server is stopping');
}
