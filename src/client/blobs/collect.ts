// Reads a stream into memory, up to a limit.

import { type Bytes, concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';

/** Concatenates a stream. Copies each piece with `new Uint8Array`, because `Buffer.slice` does not copy. */
export async function collect(
  source: AsyncIterable<Uint8Array>,
  bytesMax: number,
  refusal = `a stream with an unknown digest exceeds ${bytesMax} bytes: pass a Blob, or its digest in \`expect\``,
): Promise<Bytes> {
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of source) {
    length += piece.length;
    if (length > bytesMax) throw new CairnError('too_large', refusal);
    pieces.push(new Uint8Array(piece));
  }
  return concatBytes(pieces) as Bytes;
}
