// Streams bytes to the target of `-o` or to standard output, with a progress bar.

import type { FileHandle } from 'node:fs/promises';
import { freedAfterUse } from '../../client/local/freed-after-use.js';
import { writeDownload } from '../../client/local/write-download.js';
import { writeWhole } from '../../client/local/write-whole.js';
import type { CommandContext } from '../command/command-context.js';

export interface WrittenPieces {
  /** Undefined for standard output. */
  readonly path: string | undefined;
  /** Label of the progress bar. */
  readonly label: string;
  /** Total length, if known. */
  readonly bytes?: number;
  /** Each piece is written completely before the next one is requested, unless `givesBuffers` is set. */
  readonly pieces: AsyncIterable<Uint8Array>;
  /** The pieces meet the conditions of `freedAfterUse`. */
  readonly givesBuffers?: boolean;
}

/** A regular file is renamed into place only when it is complete. Resolves to whether the target is one. */
export async function writePieces(
  { outputTo, startProgress }: Pick<CommandContext, 'outputTo' | 'startProgress'>,
  { path, label, bytes, pieces, givesBuffers }: WrittenPieces,
): Promise<boolean> {
  const into = await outputTo(path);
  const progress = startProgress(label, into);
  if (bytes !== undefined) progress.expect(bytes);
  async function* watched(): AsyncGenerator<Uint8Array> {
    for await (const piece of givesBuffers ? freedAfterUse(pieces) : pieces) {
      yield piece;
      progress.advance(piece.length);
    }
  }
  const write = (file: FileHandle) =>
    givesBuffers ? writeDownload(file, pieces, { onWritten: progress.advance }) : writeEach(file, watched());
  try {
    if (into === undefined) await writeWhole(path!, (file) => write(file).finally(() => file.close()));
    else for await (const piece of watched()) await into.bytes(piece);
    return into === undefined;
  } finally {
    progress.stop();
  }
}

async function writeEach(file: FileHandle, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; ) at += (await file.write(piece, at)).bytesWritten;
  }
}
