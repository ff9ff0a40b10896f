// Appends to a file without writing its blocks of zeros, so that a file system with sparse files stores none of them.

import type { FileHandle } from 'node:fs/promises';
import { kib } from '../../base/units.js';
import type { WritableFile } from '../local/write-download.js';

/** Shorter runs of zeros are written, since their holes would save little and fragment the file. */
const zeros = Buffer.alloc(16 * kib);

/** Each write must begin at the end of the file. Without a position, the first one is at 0. */
export function sparseWriter(file: FileHandle): WritableFile {
  let end = 0;
  return {
    async writev(pieces, position = end) {
      const { isHole, run, bytes } = firstRun(pieces);
      // A later run continues the file from its size.
      if (isHole) await file.truncate(position + bytes);
      const { bytesWritten } = isHole ? { bytesWritten: bytes } : await file.writev(run, position);
      end = position + bytesWritten;
      return { bytesWritten };
    },
  };
}

/** The leading blocks that either all have only zeros, or all have other bytes. */
function firstRun(pieces: readonly Uint8Array[]) {
  const run: Uint8Array[] = [];
  let isHole: boolean | undefined;
  let bytes = 0;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at += zeros.length) {
      const length = Math.min(zeros.length, piece.length - at);
      const mayBeZero = piece[at] === 0 && (isHole === true || length === zeros.length);
      // Deno's `compare` refuses a range that ends beyond the shorter buffer.
      const isZero = mayBeZero && zeros.subarray(0, length).equals(piece.subarray(at, at + length));
      isHole ??= isZero;
      if (isZero !== isHole) return { isHole, run: [...run, piece.subarray(0, at)], bytes: bytes + at };
    }
    run.push(piece);
    bytes += piece.length;
  }
  return { isHole, run, bytes };
}
