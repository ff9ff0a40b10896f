// Writes a download to a file that may have its first bytes from an interrupted run. Those pass through the same
// verification as the rest, and the download starts again if they are wrong.

import type { FileHandle } from 'node:fs/promises';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { errorCode } from '../../base/errors.js';
import { mib } from '../../base/units.js';
import type { Resumption } from '../transport/resumption.js';
import { freePiece } from './freed-after-use.js';
import { type WritableFile, type WriteDownloadOptions, writeDownload } from './write-download.js';

/** The smallest download whose interruption leaves a file for the next run. */
export const resumableBytesMin = mib;
const readBytes = mib;

export interface ResumableWrite extends Pick<WriteDownloadOptions, 'onWritten'> {
  readonly resumption: Resumption | undefined;
  /** Writes to the file in its place. */
  readonly writer?: WritableFile;
  /** Keeps later runs from continuing the file. */
  stopResuming(): Promise<void>;
}

/** For `TemporaryFile.resume`. Undefined if the download is not worth resuming. */
export function contentIdOf(resumption: Resumption | undefined): string | undefined {
  return resumption && resumption.size >= resumableBytesMin ? resumption.hex.slice(0, 32) : undefined;
}

/** Reads `pieces` only if the file is empty. */
export async function writeResumable(
  file: FileHandle,
  pieces: AsyncIterable<Uint8Array>,
  { resumption, stopResuming, writer = file, onWritten = () => {} }: ResumableWrite,
): Promise<void> {
  if (resumption === undefined || contentIdOf(resumption) === undefined)
    return writeDownload(writer, pieces, { onWritten });
  const { size: keptBytes } = await file.stat();
  if (keptBytes === 0) return writeDownload(writer, watchedForDelta(pieces, resumption, stopResuming), { onWritten });
  const writeFrom = (start: number) =>
    writeDownload(writer, skipped(resumption.verify(joined(file, start, resumption)), start), { start, onWritten });
  try {
    if (keptBytes <= resumption.size) {
      onWritten(keptBytes);
      await writeFrom(keptBytes);
      return resumption.onReused?.(keptBytes);
    }
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    onWritten(-(await file.stat()).size);
  }
  await file.truncate(0);
  await writeFrom(0);
}

/** Repeating a delta costs less than fetching all that follows its interruption. */
async function* watchedForDelta(
  pieces: AsyncIterable<Uint8Array>,
  { isDelta }: Resumption,
  onDelta: () => Promise<void>,
) {
  for await (const piece of pieces) {
    if (isDelta?.()) await onDelta();
    yield piece;
  }
}

/** The first bytes of the file, and then the rest from the server. */
async function* joined(
  file: FileHandle,
  start: number,
  { size, rest, signal }: Resumption,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < start; at += readBytes) {
    throwIfCanceled(signal);
    const bytes = new Uint8Array(Math.min(readBytes, start - at));
    await file.read(bytes, 0, bytes.length, at);
    yield bytes;
  }
  if (start < size) yield* rest(start);
}

/** `count` must be at the end of a piece. */
async function* skipped(pieces: AsyncIterable<Uint8Array>, count: number): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const piece of pieces) {
    at += piece.length;
    if (at > count) yield piece;
    else freePiece(piece);
  }
}
