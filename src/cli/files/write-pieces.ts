// Streams bytes to the target of `-o` or to standard output, with a progress bar.

import type { FileHandle } from 'node:fs/promises';
import { freedAfterUse } from '../../client/local/freed-after-use.js';
import { contentIdOf, writeResumable } from '../../client/local/write-resumable.js';
import { type FileWork, writeWhole } from '../../client/local/write-whole.js';
import type { Resumption } from '../../client/transport/resumption.js';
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
  /** Needs `givesBuffers`. */
  readonly resumption?: Resumption | undefined;
}

/** A regular file is renamed into place only when it is complete. Resolves to whether the target is one. */
export async function writePieces(
  { outputTo, startProgress }: Pick<CommandContext, 'outputTo' | 'startProgress'>,
  { path, label, bytes, pieces, givesBuffers, resumption }: WrittenPieces,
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
  const write: FileWork = (file, _, stopResuming) =>
    (givesBuffers
      ? writeResumable(file, pieces, { resumption, stopResuming, onWritten: progress.advance })
      : writeEach(file, watched())
    ).finally(() => file.close());
  try {
    if (into === undefined) await writeWhole(path!, write, contentIdOf(resumption));
    else for await (const piece of watched()) await into.bytes(piece);
    return into === undefined;
  } finally {
    progress.stop();
  }
}

async function writeEach(file: FileHandle, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length;) at += (await file.write(piece, at)).bytesWritten;
  }
}
