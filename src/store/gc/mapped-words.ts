// Arrays whose memory can be returned to the system immediately. An ordinary array stays until V8 collects it, and then
// leaves a hole in malloc's heap that the next, larger table does not fit into, so growing tables take nearly twice
// their size. V8 maps a resizable buffer by itself, and releases its pages when it shrinks.

const mappedBytesMin = 64 * 1024;

/** Returns an array of zeros. */
export function allocateWords(count: number): Uint32Array {
  const bytes = 4 * count;
  if (bytes < mappedBytesMin) return new Uint32Array(count);
  return new Uint32Array(new ArrayBuffer(bytes, { maxByteLength: bytes }), 0, count);
}

/** The array, and all views of it, must not be used afterwards. */
export function freeWords({ buffer }: Uint32Array): void {
  if (buffer instanceof ArrayBuffer && buffer.resizable) buffer.resize(0);
}
