// The memory that content passes through. V8 runs a full garbage collection for about every 64 MiB of buffers that wait
// for it, so each buffer on the data path has one owner, which ends its life explicitly:
//
//   from `takeBuffer`   `returnBuffer`, or `abandonBuffer` if a socket or a read may still use it
//   made by Node        `freeBuffer`
//
// Each thread has one pool. A return also detaches the buffer, so that a stale view is empty and cannot show the next
// owner's bytes. With CAIRN_CHECK_BUFFERS, as in all tests, a return overwrites the buffer, a second return throws, and
// `unreturnedBuffers` lists the leaks.

import { assert } from '../errors.js';
import { memoryLimits } from '../limits/memory.js';
import { smallBytes } from '../memory/small-bytes.js';
import { mib } from '../units.js';

/** What the pool of each thread keeps for reuse. It frees the rest. */
export const idleBuffersBytesMax = 12 * mib;
const idleBuffersCountMax = 256;

/** The least recently returned first. */
const idle: ArrayBuffer[] = [];
let idleBytes = 0;

/** Where each buffer in use was taken. */
const ledger = process.env.CAIRN_CHECK_BUFFERS ? new Map<Uint8Array, Error>() : undefined;
const poison = 0xdb;

/** Returns `length` arbitrary bytes. The owner must later pass this same array, not a view of it. */
export function takeBuffer(length: number): Uint8Array {
  const buffer =
    length < memoryLimits.pooledBufferBytesMin ? smallBytes(length) : new Uint8Array(memoryFor(length), 0, length);
  ledger?.set(buffer, new Error(`a buffer of ${length} bytes was never returned`));
  return buffer;
}

/** Capacities are powers of two and the values halfway between them, so that buffers of similar lengths match. */
function memoryFor(length: number): ArrayBuffer {
  const step = 1 << (30 - Math.clz32(length));
  const capacity = Math.ceil(length / step) * step;
  let index = idle.length - 1;
  while (index >= 0 && idle[index]!.byteLength !== capacity) index--;
  if (index < 0) return Buffer.allocUnsafeSlow(capacity).buffer as ArrayBuffer;
  idleBytes -= capacity;
  return index === idle.length - 1 ? idle.pop()! : idle.splice(index, 1)[0]!;
}

/** Makes the buffer available for reuse. Nothing may use it, or a view of it, afterwards. */
export function returnBuffer(buffer: Uint8Array): void {
  abandonBuffer(buffer);
  if (ledger !== undefined) buffer.fill(poison);
  if (buffer.length < memoryLimits.pooledBufferBytesMin) return;
  addToPool((buffer.buffer as ArrayBuffer).transferToFixedLength());
}

/** Takes memory of which no view exists, such as a buffer that another thread has sent back. */
export function addToPool(memory: ArrayBuffer): void {
  idle.push(memory);
  idleBytes += memory.byteLength;
  while (idleBytes > idleBuffersBytesMax || idle.length > idleBuffersCountMax) {
    const oldest = idle.shift()!;
    idleBytes -= oldest.byteLength;
    free(oldest);
  }
}

/** Leaves the buffer to the garbage collector. It stays valid, and is never reused. */
export function abandonBuffer(buffer: Uint8Array): void {
  assert(ledger?.delete(buffer) !== false, 'a buffer is returned once');
}

/** Calls `use` with a buffer, and returns that to the pool when `use` has settled. */
export async function withBuffer<T>(length: number, use: (buffer: Uint8Array) => Promise<T>): Promise<T> {
  const buffer = takeBuffer(length);
  try {
    return await use(buffer);
  } finally {
    returnBuffer(buffer);
  }
}

/**
 * Frees a buffer that is not from the pool, such as a socket read. Nothing may use it afterwards. Does nothing for a short
 * one, or for a view of a larger one, whose other parts may have other owners.
 */
export function freeBuffer({ buffer, length }: Uint8Array): void {
  if (length >= memoryLimits.freedBufferBytesMin && length === buffer.byteLength) free(buffer as ArrayBuffer);
}

function free(memory: ArrayBuffer): void {
  memory.transferToFixedLength(0);
}

/** With CAIRN_CHECK_BUFFERS: the buffers of this thread that are in use, each with the stack that took it. */
export function unreturnedBuffers(): ReadonlyMap<Uint8Array, Error> {
  return ledger ?? new Map();
}
