// Byte helpers that also run in browsers.

import { limits } from './limits.js';

/** Reads a browser `File` or `Blob` slice by slice. */
export async function* slicesOf(file: Blob): AsyncGenerator<Uint8Array> {
  for (let start = 0; start < file.size; start += limits.uploadChunkBytes) {
    yield new Uint8Array(await file.slice(start, start + limits.uploadChunkBytes).arrayBuffer());
  }
}

/** Concatenates the pieces. A single piece is returned without copying. */
export function concatBytes(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length === 1) return pieces[0]!;
  let length = 0;
  for (const piece of pieces) length += piece.length;
  const whole = new Uint8Array(length);
  let offset = 0;
  for (const piece of pieces) {
    whole.set(piece, offset);
    offset += piece.length;
  }
  return whole;
}

/** `Uint8Array<ArrayBuffer>`, which `Blob` and `fetch` require, in a form that TypeScript before 5.7 also accepts. */
export type Bytes = ReturnType<Uint8Array['slice']>;
