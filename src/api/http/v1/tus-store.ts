// Upload sessions in the form of a store for `@tus/server`. An upload has the id of its session, so that a client may send one
// part over tus and the next over the other routes. A session whose last byte has come is completed at once, and again whenever
// a client asks for it: if the server was killed in between, the file is made when the client comes back.

import type { Readable } from 'node:stream';
import { DataStore, Upload } from '@tus/server';
import { formatTime } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { UploadInfo, UploadSessions } from '../../../names/file/session/upload-sessions.js';

/** The name under which the metadata of a new upload say on how many nodes it must be. It is not kept with the others. */
export const copiesMetadata = 'cairn-copies';

export class TusStore extends DataStore {
  readonly #uploads: UploadSessions;

  constructor(uploads: UploadSessions) {
    super();
    this.#uploads = uploads;
    this.extensions = ['creation', 'creation-with-upload', 'expiration', 'termination'];
  }

  override async create(upload: Upload): Promise<Upload> {
    const { filename, name, filetype, type } = upload.metadata ?? {};
    // When the client gives no name, the id that `@tus/server` has made for the upload becomes the name.
    const fileName = filename ?? name ?? upload.id;
    const { [copiesMetadata]: copies, ...metadata } = upload.metadata ?? {};
    const options = {
      contentType: filetype ?? type ?? undefined,
      metadata: upload.metadata && metadata,
      copiesMin: copies ? Number(copies) : undefined,
    };
    const session = await this.#uploads.create(fileName, upload.size!, options);
    upload.id = session.uploadId;
    return upload;
  }

  override async getUpload(uploadId: string): Promise<Upload> {
    const session = await this.#find(uploadId);
    if (session === undefined || session.offset === session.size) {
      // The session is complete, or has all its bytes and only needs completing.
      const { size, name, metadata = { filename: name } } = await this.#uploads.complete(uploadId);
      return new Upload({ id: uploadId, size, offset: size, metadata });
    }
    const { size, offset, name, contentType = null, expiresAt, metadata } = session;
    return new Upload({
      id: uploadId,
      size,
      offset,
      metadata: metadata ?? { filename: name, filetype: contentType },
      // `@tus/server` counts the time to the expiration from this date.
      creation_date: formatTime(expiresAt - limits.uploadLifeMilliseconds),
    });
  }

  override async write(stream: Readable, uploadId: string, offset: number): Promise<number> {
    // The upload is complete, since `getUpload` has completed it, and nothing follows its last byte.
    if ((await this.#find(uploadId)) === undefined) return offset;
    return (await this.#uploads.append(uploadId, offset, stream)).offset;
  }

  /** Removing a complete upload keeps its file. */
  override async remove(uploadId: string): Promise<void> {
    if ((await this.#find(uploadId)) === undefined) await this.#uploads.forget(uploadId);
    else await this.#uploads.abort(uploadId);
  }

  override getExpiration(): number {
    return limits.uploadLifeMilliseconds;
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
