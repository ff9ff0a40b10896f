// Byte helpers that also run in browsers.

import { BlobReader } from './blob-reader.js';
import { clientLimits } from './limits/client.js';

/** Reads a browser `File` or `Blob` slice by slice. Throws `failed_precondition` if it has changed. */
export async function* slicesOf(file: Blob): AsyncGenerator<Uint8Array> {
  const reader = new BlobReader(file);
  // An empty file may have grown.
  if (file.size === 0) await reader.read(0, 0);
  for (let start = 0; start < file.size; start += clientLimits.uploadChunkBytes) {
    yield await reader.read(start, clientLimits.uploadChunkBytes);
  }
}

/** Concatenates the pieces. A single piece is returned without copying. */
export function concatBytes(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 ? pieces[0]! : joinInto(undefined, pieces);
}

/** Copies the pieces to the start of `scratch` if they fit, and otherwise into new memory. */
export function joinInto(scratch: Uint8Array | undefined, pieces: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const piece of pieces) length += piece.length;
  const whole =
    scratch !== undefined && scratch.length >= length ? scratch.subarray(0, length) : new Uint8Array(length);
  let offset = 0;
  for (const piece of pieces) {
    whole.set(piece, offset);
    offset += piece.length;
  }
  return whole;
}

/** `Uint8Array<ArrayBuffer>`, which `Blob` and `fetch` require, in a form that TypeScript before 5.7 also accepts. */
export type Bytes = ReturnType<Uint8Array['slice']>;

/** Memory for a result of this length: the start of `scratch` if that is large enough. */
export function targetFor(length: number, scratch: Uint8Array | undefined): Uint8Array {
  return scratch !== undefined && scratch.length >= length ? scratch.subarray(0, length) : new Uint8Array(length);
}
