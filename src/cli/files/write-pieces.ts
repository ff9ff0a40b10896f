// Streams bytes to the target of `-o` or to standard output, with a progress bar.

import { pipeline } from 'node:stream/promises';
import type { CommandContext } from '../command/command-context.js';
import { writeWhole } from '../terminal/write-whole.js';

export interface WrittenPieces {
  /** Undefined for standard output. */
  readonly path: string | undefined;
  /** Label of the progress bar. */
  readonly label: string;
  /** Total length, if known. */
  readonly bytes?: number;
  readonly pieces: AsyncIterable<Uint8Array>;
}

/** A regular file is renamed into place only when it is complete. Resolves to whether the target is one. */
export async function writePieces(
  { outputTo, startProgress }: Pick<CommandContext, 'outputTo' | 'startProgress'>,
  { path, label, bytes, pieces }: WrittenPieces,
): Promise<boolean> {
  const into = await outputTo(path);
  const progress = startProgress(label, into);
  if (bytes !== undefined) progress.expect(bytes);
  async function* watched(): AsyncGenerator<Uint8Array> {
    for await (const piece of pieces) {
      yield piece;
      progress.advance(piece.length);
    }
  }
  try {
    if (into === undefined) await writeWhole(path!, (file) => pipeline(watched, file.createWriteStream()));
    else for await (const piece of watched()) await into.bytes(piece);
    return into === undefined;
  } finally {
    progress.stop();
  }
}
