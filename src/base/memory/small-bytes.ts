// Allocates short-lived arrays from a shared block. Above 64 bytes, V8 gives each array its own memory outside the heap,
// which costs more than reading a small record.

const blockBytes = 16 * 1024;
const [ownHeapBytesMax, sharedBytesMax] = [64, 1024];

let block = new ArrayBuffer(0);
let usedBytes = 0;

/** Returns zeros. The array may be a view, and keeps its whole block alive. */
export function smallBytes(length: number): Uint8Array<ArrayBuffer> {
  if (length <= ownHeapBytesMax || length > sharedBytesMax) return new Uint8Array(length);
  if (usedBytes + length > block.byteLength) {
    block = new ArrayBuffer(blockBytes);
    usedBytes = 0;
  }
  usedBytes += length;
  return new Uint8Array(block, usedBytes - length, length);
}
