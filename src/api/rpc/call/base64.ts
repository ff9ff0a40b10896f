// Writes base64 into a buffer. Node encodes only to strings, and keeps a long one outside V8's heap, where it counts towards
// a full collection. Short strings end in the young generation.

/** A multiple of three, so that only the last step has padding. */
const stepBytes = 24 * 1024;

export function base64Length(byteCount: number): number {
  return 4 * Math.ceil(byteCount / 3);
}

/** Returns the number of bytes written. */
export function writeBase64(bytes: Uint8Array, target: Buffer, offset: number): number {
  const source = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  let at = offset;
  for (let start = 0; start < source.length; start += stepBytes) {
    at += target.write(source.toString('base64', start, start + stepBytes), at, 'latin1');
  }
  return at - offset;
}
