// Completes an upload session: one transaction commits the file's version, and replaces the session with a record of the result.
// A retry finds that record.

import { agreedTime } from '../../../base/clock.js';
import { errorCode, rethrowWithoutDigests } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { decodeWriter } from '../../../base/names/writer.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { checkSha256 } from '../check-sha256.js';
import type { FileCatalog } from '../file-catalog.js';
import type { StoredFile } from '../file-info.js';
import { firstChunks } from '../list-chunks.js';
import { withMinReplicas } from '../min-replicas-store.js';
import { refuseMissingChunks } from '../missing-chunks.js';
import type { NamedFilesDeps } from '../named-files.js';
import type { ExtraTxn } from '../put-versions.js';
import { decodeDoneRow, encodeUploadRow, type UploadMetadata, uploadKeys } from '../upload-rows.js';
import type { VersionAttributes } from '../version-attributes.js';
import type { NoOptions, VersionOptions } from '../version-options.js';
import { withResumedWriter } from './receive-part.js';
import { withWholeSize } from './upload-quota.js';
import { checkRepeated, hashTerms } from './upload-repeats.js';
import { deletesOf, dropUpload } from './upload-sweep.js';
import {
  changedByAnother,
  checkSender,
  type HeldUpload,
  incompleteUpload,
  isUploadId,
  noSuchUpload,
  readUpload,
  refuseUploadInParts,
  type UploadWriter,
  type UploadWriterDeps,
  uploadUnchanged,
} from './upload-writer.js';

interface UploadCompleterDeps extends NamedFilesDeps, Pick<UploadWriterDeps, 'staging'> {
  readonly catalog: FileCatalog;
  openWriter(held: HeldUpload): Promise<UploadWriter>;
}

export interface CompletedUpload extends StoredFile {
  readonly metadata: UploadMetadata | undefined;
}

/** These apply in addition to the session's options. The attributes are those of the session. */
export interface CompleteUploadOptions extends Omit<VersionOptions, keyof VersionAttributes> {
  /** See `NewVersion`. */
  readonly isRestored?: boolean | undefined;
  /** Throws `conflict` unless the last sender had this name. */
  readonly sender?: string | undefined;
}

/** What a retry must have in common with the first completion. `partsId` is the `PartsChoice.id` of a multipart upload. */
type Repeated = CompleteUploadOptions & { readonly partsId?: string | undefined };

export class UploadCompleter {
  constructor(private readonly deps: UploadCompleterDeps) {}

  /** See `UploadSessions.complete`. The caller must hold the session's lease. */
  complete(uploadId: string, options: CompleteUploadOptions): Promise<CompletedUpload> {
    return this.once(uploadId, options, async () => this.#complete(await readUpload(this.deps.kv, uploadId), options));
  }

  /** Calls `complete`, unless the session has been completed. */
  async once(uploadId: string, options: Repeated, complete: () => Promise<CompletedUpload>): Promise<CompletedUpload> {
    const done = await this.findDone(uploadId, options);
    if (done !== undefined) return done;
    try {
      return await complete();
    } catch (error) {
      // The client may be retrying after a lost connection to another server, which has since completed the upload.
      const doneThere = await this.findDone(uploadId, options).catch(() => undefined);
      return doneThere ?? rethrowWithoutDigests(error);
    }
  }

  /** Returns the earlier result of `complete`, if there is one. Throws if it is not what the options ask for. */
  async findDone(
    uploadId: string,
    { sender, expectedSha256, copiesMin, partsId }: Repeated = {},
  ): Promise<CompletedUpload | undefined> {
    const item = isUploadId(uploadId) ? await this.deps.kv.get(uploadKeys.done(uploadId)) : undefined;
    if (item === undefined) return undefined;
    const done = decodeDoneRow(item.value);
    if (done.parts !== partsId) throw noSuchUpload(uploadId);
    const { fileId, version, metadata, sha256, sender: last = sender } = done;
    checkSender({ uploadId, sender: last ?? undefined }, sender);
    const { info, manifest } = await this.deps.catalog.find(fileId, version);
    checkRepeated(uploadId, done, info.size);
    try {
      if (expectedSha256 !== sha256) await checkSha256(this.deps, manifest, expectedSha256);
      if (copiesMin) await refuseMissingChunks(withMinReplicas(this.deps.store, copiesMin), manifest);
      return { ...info, chunks: await firstChunks(this.deps.store, manifest), metadata };
    } catch (error) {
      return rethrowWithoutDigests(error);
    }
  }

  async #complete(held: HeldUpload, options: CompleteUploadOptions): Promise<CompletedUpload> {
    const { store, staging, budget } = this.deps;
    const { row } = held;
    const { sender, when, ifExists, copiesMin, expectedSha256, idempotencyKey, isRestored, ...others } = options;
    others satisfies NoOptions;
    checkSender(row, sender);
    refuseUploadInParts(row);
    if (row.offset < row.size) throw incompleteUpload(row);
    const writer = await this.deps.openWriter(held);
    try {
      const manifest = await withResumedWriter(writer, budget, async (rest) => writer.finish(await rest.finish()));
      const { deletedCount } = this.deps.retention;
      try {
        await refuseMissingChunks(withMinReplicas(store, copiesMin), manifest);
        await checkSha256(this.deps, manifest, row.expectedSha256);
      } catch (error) {
        // Only a new upload can replace the blobs. Drop the session, or clients would keep resuming it.
        if (['conflict', 'digest_mismatch'].includes(errorCode(error))) await dropUpload(this.deps, held);
        throw error;
      }
      if (expectedSha256 !== row.expectedSha256) await checkSha256(this.deps, manifest, expectedSha256);
      const completed = await this.commit(held, manifest, { ...options, deletedCount });
      if (row.tail !== undefined) await staging.remove(row.tail.name);
      return completed;
    } finally {
      await writer.close();
    }
  }

  /** Adds the version, and ends the session. `deletedCount` is from before the caller has found all chunks of the manifest. */
  async commit(
    held: HeldUpload,
    manifest: Manifest,
    options: Repeated & { readonly deletedCount: number },
  ): Promise<CompletedUpload> {
    const { kv, store, rules, catalog } = this.deps;
    const { row } = held;
    const { name, size, contentType, s3Headers, metadata } = row;
    const { when, ifExists, expectedSha256, idempotencyKey, isRestored, deletedCount, partsId } = options;
    const extra = this.#endOf(held, expectedSha256 ?? row.expectedSha256, partsId);
    const added = {
      name,
      manifest,
      attributes: { contentType, writer: decodeWriter(row.by), s3Headers },
      when,
      extra,
      isRestored,
      deletedCount,
      ifExists: ifExists === 'fail' ? ifExists : row.ifExists,
      idempotencyKey: row.idempotencyKey ?? idempotencyKey,
    };
    const info = await withWholeSize(this.deps, row, () => catalog.addCharged(added));
    if (rules.keepRuleOf(name) || info.size < size) rules.onFreed?.(name);
    // If the key has found an earlier version, nothing has ended the session yet.
    if (added.idempotencyKey !== undefined) await kv.txn({ compares: extra.compares, success: extra.operations(info) });
    return { ...info, chunks: await firstChunks(store, manifest), metadata };
  }

  /** The writes that end the session atomically with the commit of its version. */
  #endOf(held: HeldUpload, sha256: string | undefined, parts: string | undefined): ExtraTxn {
    const { uploadId, metadata, by, sender = null } = held.row;
    const { kv, clock } = this.deps;
    const expiresAt = agreedTime(clock).now + fileLimits.uploadLifetimeMilliseconds;
    return {
      compares: [uploadUnchanged(held)],
      operations: ({ fileId, version }) => [
        ...deletesOf(held.row),
        {
          kind: 'put',
          key: uploadKeys.done(uploadId),
          value: encodeUploadRow({
            fileId,
            version,
            expiresAt,
            metadata,
            sender,
            sha256,
            by,
            terms: hashTerms(held.row),
            parts,
          }),
        },
      ],
      check: async () => {
        if ((await readUpload(kv, uploadId)).revision !== held.revision) throw changedByAnother(uploadId);
      },
    };
  }
}
