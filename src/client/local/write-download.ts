// Writes a download to a local file while its next pieces are received and verified. One write is in flight at a time,
// so the file is filled in order, and each write takes all the pieces that have arrived meanwhile.

import { mib } from '../../base/units.js';
import { freePiece } from './freed-after-use.js';

/** A download pauses once this much waits for the write in flight. */
export const unwrittenDownloadBytesMax = mib;

export interface WritableFile {
  writev(pieces: Uint8Array[], position?: number): Promise<{ readonly bytesWritten: number }>;
}

export interface WriteDownloadOptions {
  /** The offset in the file of the first byte; by default, the file's position. */
  readonly start?: number;
  readonly onWritten?: (bytes: number) => void;
}

/**
 * Frees the pieces, so the source must meet the conditions of `freedAfterUse`. No write is in flight once it has settled.
 * If the source fails, all that it has yielded is still written.
 */
export async function writeDownload(
  file: WritableFile,
  pieces: AsyncIterable<Uint8Array>,
  { start, onWritten }: WriteDownloadOptions = {},
): Promise<void> {
  const waiting: Uint8Array[] = [];
  let waitingBytes = 0;
  let position = start;
  /** The write in flight, or the one that has failed. Never rejects. */
  let writing: Promise<void> | undefined;
  let failure: { readonly error: unknown } | undefined;

  async function writeWaiting(): Promise<void> {
    const [batch, bytes] = [waiting.splice(0), waitingBytes];
    waitingBytes = 0;
    try {
      await writeAll(file, batch, position);
      if (position !== undefined) position += bytes;
      for (const piece of batch) freePiece(piece);
      onWritten?.(bytes);
      writing = waiting.length > 0 ? writeWaiting() : undefined;
    } catch (error) {
      failure = { error };
    }
  }

  try {
    for await (const piece of pieces) {
      waiting.push(piece);
      waitingBytes += piece.length;
      writing ??= writeWaiting();
      if (waitingBytes >= unwrittenDownloadBytesMax) await writing;
      if (failure !== undefined) break;
    }
  } finally {
    while (writing !== undefined && failure === undefined) await writing;
  }
  if (failure !== undefined) throw failure.error;
}

/** A write is short if the disk becomes full. The next one then reports the error. */
async function writeAll(file: WritableFile, pieces: Uint8Array[], start: number | undefined) {
  for (let [rest, position] = [pieces, start]; rest.length > 0;) {
    let { bytesWritten } = await file.writev(rest, position);
    if (position !== undefined) position += bytesWritten;
    let count = 0;
    while (count < rest.length && rest[count]!.length <= bytesWritten) bytesWritten -= rest[count++]!.length;
    rest = rest.slice(count);
    if (rest.length > 0) rest[0] = rest[0]!.subarray(bytesWritten);
  }
}
