// Uploads rereadable content, beginning with a copy of the session that has the longest matching prefix, whose sender may still
// be alive. Sessions are matched by chunk checksums, because name, size and time do not identify content.

import { errorCode } from '../../base/errors.js';
import type { UploadedFile } from './file-shapes.js';
import type { ReadFrom, ResumableSession } from './rereadable-session.js';
import type { SessionCopy } from './upload-session.js';

/** Attempts at a whole upload. */
const fileUploadsCountMax = 3;

export interface ResumableUpload {
  readonly name: string;
  readonly size: number;
  readonly ifExists: 'version' | 'fail';
  readonly copiesMin: number | undefined;
  readonly read: ReadFrom;
  readonly contentType: string | undefined;
  list(): Promise<ResumableSession[]>;
  create(copyOf: SessionCopy | undefined): Promise<ResumableSession>;
  /** Sends all bytes that the session does not have yet. */
  send(session: ResumableSession): Promise<UploadedFile>;
}

export async function resumeOrStart(upload: ResumableUpload): Promise<UploadedFile> {
  for (let attempt = 1; ; attempt++) {
    const isLast = attempt === fileUploadsCountMax;
    try {
      const found = isLast ? undefined : await findResumable(upload);
      return await upload.send(await upload.create(found?.asCopy));
    } catch (error) {
      // Another process resumed or ended this session. The last attempt copies none, to avoid the race.
      if (isLast || !['conflict', 'not_found'].includes(errorCode(error))) throw error;
    }
  }
}

async function findResumable(upload: ResumableUpload): Promise<ResumableSession | undefined> {
  const { name, size, ifExists, copiesMin, contentType, read, list } = upload;
  const alike = (await list()).filter(
    (session) =>
      session.fileName === name &&
      session.fileSize === size &&
      session.ifExists === ifExists &&
      session.copiesMin === copiesMin &&
      session.contentType === (contentType ?? null) &&
      session.uploadedSize > 0,
  );
  for (const session of alike.sort((a, b) => b.uploadedSize - a.uploadedSize)) {
    if (await session.isBeginningOf(read(0))) return session;
  }
  return undefined;
}
