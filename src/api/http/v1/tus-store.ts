// Adapts upload sessions to the store interface of `@tus/server`. A tus upload has its session's id, so a client can
// mix tus with the other upload routes. A session is completed after its last byte, and again on a writer's lookup, so that
// if the server crashed in between, the file is created when the client returns.

import type { Readable } from 'node:stream';
import { DataStore, Upload } from '@tus/server';
import { formatTime } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import type { CompletedUpload } from '../../../names/file/session/upload-completer.js';
import type { CreateUploadOptions, UploadSessions } from '../../../names/file/session/upload-sessions.js';
import type { UploadInfo } from '../../../names/file/upload-rows.js';

/** What tus needs of the upload sessions, in any thread. */
export interface TusSessions extends Pick<UploadSessions, 'create' | 'append' | 'info' | 'originOf' | 'forget'> {
  complete(uploadId: string): Promise<CompletedUpload>;
  findDone(uploadId: string): Promise<CompletedUpload | undefined>;
  abort(uploadId: string): Promise<void>;
}

/** A metadata key that stands in for the header of this name. It is removed before the metadata is stored. */
const replicasMetadataKey = 'cairn-copies';

/**
 * Without a name from the client, it is the id that `@tus/server` generated. For a file of a dropped folder, Uppy adds
 * `relativePath`, which ends in the file's original name. For other files that is the text `null`.
 */
export function fileNameOf({ id, metadata }: Pick<Upload, 'id' | 'metadata'>): string {
  const name = metadata?.filename ?? metadata?.name;
  const path = metadata?.relativePath?.replace(/^(\.?\/)+/, '') ?? '';
  if (name === undefined || name === null) return path.includes('/') ? path : id;
  return name.includes('/') ? name : path.slice(0, path.lastIndexOf('/') + 1) + name;
}

export class TusStore extends DataStore {
  /** Set before `create`, to which the library passes no request. */
  readonly options = new WeakMap<Upload, CreateUploadOptions>();
  readonly #uploads: TusSessions;

  readonly #completesOnLookup: boolean;

  constructor(uploads: TusSessions, { completesOnLookup }: { readonly completesOnLookup: boolean }) {
    super();
    this.#completesOnLookup = completesOnLookup;
    this.#uploads = uploads;
    this.extensions = ['creation', 'creation-with-upload', 'expiration', 'termination'];
  }

  override async create(upload: Upload): Promise<Upload> {
    const asked = this.options.get(upload)!;
    const { [replicasMetadataKey]: replicas, ...metadata } = upload.metadata ?? {};
    const options = {
      ...asked,
      metadata: upload.metadata && metadata,
      copiesMin: asked.copiesMin ?? (replicas ? Number(replicas) : undefined),
    };
    const session = await this.#uploads.create(fileNameOf(upload), upload.size!, options);
    upload.id = session.uploadId;
    return upload;
  }

  override async getUpload(uploadId: string): Promise<Upload> {
    const session = await this.#find(uploadId);
    if (session === undefined || (this.#completesOnLookup && session.offset === session.size)) {
      const { size, name, metadata = { filename: name } } = await this.#uploads.complete(uploadId);
      return new Upload({ id: uploadId, size, offset: size, metadata });
    }
    const { size, offset, name, contentType = null, expiresAt, metadata } = session;
    return new Upload({
      id: uploadId,
      size,
      offset,
      metadata: metadata ?? { filename: name, filetype: contentType },
      // `@tus/server` computes the expiry from this date.
      creation_date: formatTime(expiresAt - fileLimits.uploadLifetimeMilliseconds),
    });
  }

  override async write(stream: Readable, uploadId: string, offset: number): Promise<number> {
    // `getUpload` has completed the upload, so there is nothing left to write.
    if ((await this.#find(uploadId)) === undefined) return offset;
    return (await this.#uploads.append(uploadId, offset, stream)).offset;
  }

  /** Removing a complete upload keeps its file. */
  override async remove(uploadId: string): Promise<void> {
    if ((await this.#find(uploadId)) === undefined) await this.#uploads.forget(uploadId);
    else await this.#uploads.abort(uploadId);
  }

  override getExpiration(): number {
    return fileLimits.uploadLifetimeMilliseconds;
  }

  /** Undefined for an upload that is complete or unknown. */
  async #find(uploadId: string): Promise<UploadInfo | undefined> {
    try {
      return await this.#uploads.info(uploadId);
    } catch (error) {
      if (error instanceof CairnError && error.code === 'not_found') return undefined;
      throw error;
    }
  }
}
