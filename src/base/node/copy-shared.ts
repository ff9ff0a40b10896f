// Copies bytes to or from shared memory. For that, `set` and `Buffer.copy` use relaxed atomic operations, a byte at a time
// unless both sides are equally aligned. `Buffer.fill` uses `memcpy`, which is about five times as fast.

/** No other thread may write to either range meanwhile. The bytes must fit. */
export function copyShared(source: Uint8Array, target: Uint8Array, offset: number): void {
  Buffer.from(target.buffer, target.byteOffset, target.length).fill(source, offset, offset + source.length);
}
