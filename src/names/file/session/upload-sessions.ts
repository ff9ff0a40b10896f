// Uploads that can be resumed. A session is for one file, whose size is known from the start. Its bytes come
// in order, in any number of requests, and the server may restart in between. The session's offset says how
// many bytes are durable. It goes back only if staged bytes are lost or damaged. When all bytes are there, the
// client completes the session, which makes a version of the file. A session that nobody continues expires.

import type { BlobStore } from '../../../base/blob-store.js';
import { emptyDigest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { uniqueName } from '../../../base/random.js';
import { prefixRange } from '../../../meta/keys.js';
import type { Operation } from '../../../meta/kv.js';
import { FileCatalog } from '../file-catalog.js';
import type { PageOf, PageRequest, StoredFile } from '../file-info.js';
import { checkContentType, checkFileName } from '../file-name.js';
import type { FileServiceDeps } from '../file-service.js';
import { firstChunks } from '../list-chunks.js';
import { MinReplicasStore } from '../min-replicas-store.js';
import { refuseMissingChunks } from '../missing-chunks.js';
import { readPage, resolvePage } from '../page.js';
import type { Beside } from '../put-versions.js';
import {
  decodeDoneRow,
  decodeUploadRow,
  encodeUploadRow,
  type UploadMetadata,
  type UploadRow,
  uploadKeys,
} from '../upload-rows.js';
import type { Condition } from '../version-adder.js';
import { receivePart } from './receive-part.js';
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

export interface UploadSessionsDeps extends FileServiceDeps, Pick<UploadWriterDeps, 'staging' | 'isShared'> {
  /** Called with the errors of work in the background. */
  readonly report: (error: unknown) => void;
}

/** Times are milliseconds since the Unix epoch. */
export interface UploadInfo {
  /** `u_` and 32 hex digits. */
  readonly uploadId: string;
  readonly name: string;
  /** Bytes of the whole file. */
  readonly size: number;
  /** Bytes that are durable, and where the next part begins. */
  readonly offset: number;
  /** The most bytes that one part may have; undefined if there is no limit. */
  readonly partBytesMax: number | undefined;
  readonly contentType: string | undefined;
  readonly createdAt: number;
  /** Every part puts this off. */
  readonly expiresAt: number;
  readonly ifExists: 'version' | 'fail';
  /** The name that the last client to create or continue the session gave itself; undefined if it gave none. */
  readonly sender: string | undefined;
  readonly metadata: UploadMetadata | undefined;
  readonly copiesMin: number | undefined;
}

export interface CompletedUpload extends StoredFile {
  readonly metadata: UploadMetadata | undefined;
}

export interface CreateUploadOptions {
  readonly partBytesMax?: number | undefined;
  readonly contentType?: string | undefined;
  /** What to do if the name is taken. Checked when the session is created, and again when it is completed. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  readonly sender?: string | undefined;
  readonly metadata?: UploadMetadata | undefined;
  /** On how many nodes all that is answered must be: see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
}

export interface AppendOptions {
  readonly sender?: string | undefined;
  /** Throws `conflict` unless the last sender had this name. */
  readonly after?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called with the current session before it is changed. If it throws, nothing is changed. */
  readonly when?: ((current: UploadInfo) => void) | undefined;
}

export class UploadSessions {
  readonly #deps: UploadSessionsDeps;
  readonly #catalog: FileCatalog;
  readonly #leases: UploadLeases;
  /** No session expires before this time, since no client could continue while the server was not running. */
  readonly #expiresFrom: number;
  #closed = false;
  #cancelSweep = () => {};
  #sweeping: Promise<void> = Promise.resolve();

  constructor(deps: UploadSessionsDeps) {
    this.#deps = deps;
    this.#catalog = deps.catalog ?? new FileCatalog(deps);
    this.#leases = new UploadLeases(deps.clock);
    this.#expiresFrom = deps.clock.now() + limits.uploadReturnMilliseconds;
  }

  /** Looks for expired sessions now, and then every `uploadSweepMilliseconds`, until it is closed. */
  startSweeping(): void {
    this.#sweepRegularly();
  }

  /**
   * Throws `invalid_argument` for a name, size or part size that is not valid, `already_exists` if
   * the name is taken and `ifExists` is `fail`, and `failed_precondition` for more copies than blobs have.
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
    await this.#storeFor({ copiesMin }).stat([emptyDigest.hash], { intent: 'hold' });
    const { kv, clock, random, chunking } = this.#deps;
    const uploadId = `u_${uniqueName(random)}`;
    const createdAt = clock.now();
    const expiresAt = createdAt + limits.uploadLifeMilliseconds;
    const row: UploadRow = {
      ...{ uploadId, name, size, partBytesMax, contentType, ifExists, sender, metadata, copiesMin, chunking },
      ...{ createdAt, expiresAt, offset: 0, tail: undefined },
    };
    const put: Operation = { kind: 'put', key: uploadKeys.session(uploadId), value: encodeUploadRow(row) };
    await kv.txn({ success: [put] });
    return this.#info(row);
  }

  /** Throws `not_found` if there is no such session, or it is complete. */
  async info(uploadId: string): Promise<UploadInfo> {
    return this.#info((await readUpload(this.#deps.kv, uploadId)).row);
  }

  /** The sessions that are not complete, in order of their ids. */
  async list(request: PageRequest = {}): Promise<PageOf<UploadInfo>> {
    const resolved = resolvePage(request);
    const { kv } = this.#deps;
    const range = prefixRange(uploadKeys.sessions());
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
    return receivedChunks(this.#deps, uploadId, request);
  }

  /**
   * Takes in a part that begins at the session's offset. Resolves when all of it is durable. Throws
   * `conflict` for another offset, and while another request sends bytes. Throws `invalid_argument` if
   * there are more bytes than the part or the file may have; of such a part, only what was already saved
   * counts. If the source fails, its error is thrown, and the bytes before that are durable and count.
   */
  async append(
    uploadId: string,
    offset: number,
    source: AsyncIterable<Uint8Array>,
    { signal, when, sender, after }: AppendOptions = {},
  ): Promise<UploadInfo> {
    return this.#working(uploadId, async (lease) => {
      const held = await readUpload(this.#deps.kv, uploadId);
      when?.(this.#info(held.row));
      if (held.row.offset !== offset) throw otherOffset(held.row);
      if (after !== undefined && held.row.sender !== after) throw changedByAnother(uploadId);
      const writer = await this.#openWriter({ ...held, row: { ...held.row, sender } });
      try {
        await receivePart({ writer, source, lease, signal });
        return this.#info(writer.held.row);
      } finally {
        await writer.close();
      }
    });
  }

  /**
   * Makes the file, or its new version. Throws `invalid_argument` while bytes are missing, and `already_exists`
   * if the name is taken and `ifExists` is `fail`. For `uploadLifeMilliseconds`, completing the session again
   * returns the same, unless the file is deleted. `when` is called with the file that has the name.
   */
  async complete(uploadId: string, { when }: { readonly when?: Condition | undefined } = {}): Promise<CompletedUpload> {
    return this.#working(uploadId, async () => {
      const done = await this.#findDone(uploadId);
      if (done !== undefined) return done;
      try {
        return await this.#complete(await readUpload(this.#deps.kv, uploadId), when);
      } catch (error) {
        // Another server may have completed it meanwhile, for the same client, who has lost the connection there and asks again.
        const doneThere = await this.#findDone(uploadId).catch(() => undefined);
        if (doneThere === undefined) throw error;
        return doneThere;
      }
    });
  }

  /** What `complete` has returned, if the session is complete. */
  async #findDone(uploadId: string): Promise<CompletedUpload | undefined> {
    const item = isUploadId(uploadId) ? await this.#deps.kv.get(uploadKeys.done(uploadId)) : undefined;
    if (item === undefined) return undefined;
    const { fileId, version, metadata } = decodeDoneRow(item.value);
    const { info, manifest } = await this.#catalog.find(fileId, version);
    return { ...info, chunks: await firstChunks(this.#deps.store, manifest), metadata };
  }

  async #complete(held: HeldUpload, when: Condition | undefined): Promise<CompletedUpload> {
    const { store, staging } = this.#deps;
    const { uploadId, size, offset, tail, name, contentType, ifExists, metadata } = held.row;
    if (offset < size) {
      const subject = { kind: 'upload', id: uploadId } as const;
      throw new CairnError('invalid_argument', `${offset} of ${size} bytes are there`, { subject });
    }
    const writer = await this.#openWriter(held);
    try {
      const manifest = await writer.finish();
      const { deletedCount } = this.#deps.retention;
      await refuseMissingChunks(store, manifest).catch(async (error: unknown) => {
        // Only a new upload brings the missing blobs back. If the session stayed, clients would continue it instead.
        if (errorCode(error) === 'conflict') await dropUpload(this.#deps, held);
        throw error;
      });
      const beside = this.#endOf(held);
      const info = await this.#catalog.add({ name, manifest, contentType, ifExists, when, beside, deletedCount });
      if (tail !== undefined) await staging.remove(tail.name);
      return { ...info, chunks: await firstChunks(store, manifest), metadata };
    } finally {
      await writer.close();
    }
  }

  /** Gives a session up, and interrupts a request that sends bytes to it. Throws `not_found` if there is no such session. */
  async abort(uploadId: string, { when }: Pick<AppendOptions, 'when'> = {}): Promise<void> {
    if (when !== undefined) when(await this.info(uploadId));
    await this.#leases.interrupt(uploadId, new CairnError('canceled', 'the upload was given up'));
    await this.#working(uploadId, async () => {
      const held = await readUpload(this.#deps.kv, uploadId);
      when?.(this.#info(held.row));
      await dropUpload(this.#deps, held);
    });
  }

  /** Forgets a complete session; its file stays. Throws `not_found` if there is no such session. */
  async forget(uploadId: string): Promise<void> {
    const key = uploadKeys.done(uploadId);
    if (!isUploadId(uploadId) || (await this.#deps.kv.get(key)) === undefined) throw noSuchUpload(uploadId);
    await this.#deps.kv.txn({ success: [{ kind: 'delete', range: { start: key } }] });
  }

  /** Interrupts the requests under way, and waits for them. The bytes that they have received are durable. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelSweep();
    await this.#leases.interruptAll(closedError());
    await this.#sweeping;
  }

  /** Deletes expired sessions. Rejects if that fails. */
  async sweep(): Promise<void> {
    await sweepUploads({
      ...this.#deps,
      expiresFrom: this.#expiresFrom,
      unlessHeld: async (uploadId, work) => {
        if (!this.#closed && !this.#leases.isHeld(uploadId)) await this.#working(uploadId, work);
      },
    });
  }

  #sweepRegularly(): void {
    this.#sweeping = this.sweep().catch(this.#deps.report);
    this.#cancelSweep = this.#deps.clock.after(limits.uploadSweepMilliseconds, () => {
      void this.#sweeping.then(() => {
        if (!this.#closed) this.#sweepRegularly();
      });
    });
  }

  async #working<T>(uploadId: string, work: (lease: UploadLease) => Promise<T>): Promise<T> {
    if (this.#closed) throw closedError();
    const lease = await this.#leases.take(uploadId);
    try {
      // The sessions may have been closed while this waited for the last holder.
      if (this.#closed) throw closedError();
      return await work(lease);
    } finally {
      lease.release();
    }
  }

  /** Throws `conflict` if staged bytes were lost. The session's row has then been set back to an earlier offset. */
  async #openWriter(held: HeldUpload): Promise<UploadWriter> {
    const writer = await UploadWriter.open({ ...this.#deps, store: this.#storeFor(held.row) }, held);
    if (writer.offset === held.row.offset) return writer;
    try {
      await writer.save();
      throw otherOffset(writer.held.row);
    } finally {
      await writer.close();
    }
  }

  #storeFor({ copiesMin }: Pick<UploadRow, 'copiesMin'>): BlobStore {
    return copiesMin ? new MinReplicasStore(this.#deps.store, copiesMin) : this.#deps.store;
  }

  /** What ends a session in the transaction that adds its version. */
  #endOf(held: HeldUpload): Beside {
    const { uploadId, metadata } = held.row;
    const { kv, clock } = this.#deps;
    const expiresAt = clock.now() + limits.uploadLifeMilliseconds;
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
      ...{ uploadId, name, size, offset, partBytesMax, contentType, createdAt, expiresAt },
      ...{ ifExists, sender, metadata, copiesMin },
    };
  }
}

function otherOffset({ uploadId, offset }: UploadRow): CairnError {
  const subject = { kind: 'upload', id: uploadId } as const;
  return new CairnError('conflict', `the upload goes on at ${offset}`, { subject });
}

function noSize(parameter: string, value: number): CairnError {
  const subject = { kind: 'parameter', id: parameter } as const;
  return new CairnError('invalid_argument', `${value} is no ${parameter}`, { subject });
}

function closedError(): CairnError {
  return new CairnError('unavailable', 'the server is stopping');
}
