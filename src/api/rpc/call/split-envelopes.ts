// Finds the envelopes in the pieces of a response.

import { concatBytes } from '../../../base/bytes.js';
import { envelopeHeadBytes } from '../../../base/network/envelope.js';

/** Returns one piece for each envelope. Together, the given pieces must be whole envelopes. */
export function splitEnvelopes(pieces: readonly Uint8Array[]): Uint8Array[] {
  const bytes = concatBytes(pieces);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const envelopes: Uint8Array[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = start + envelopeHeadBytes + view.getUint32(start + 1);
    envelopes.push(bytes.subarray(start, end));
    start = end;
  }
  return envelopes;
}
