// The owner of the buffers of one response or one commit, which several steps take and which all end together.

import { abandonBuffer, returnBuffer, takeBuffer } from './buffers.js';

export class BufferScope {
  /** Undefined after `end`. */
  #buffers: Uint8Array[] | undefined = [];

  /** Returns `length` arbitrary bytes. */
  take(length: number): Uint8Array {
    const buffer = takeBuffer(length);
    if (this.#buffers === undefined) abandonBuffer(buffer);
    else this.#buffers.push(buffer);
    return buffer;
  }

  /** Gives up one buffer early. `isUnused` is as for `end`. */
  release(buffer: Uint8Array, isUnused: boolean): void {
    const index = this.#buffers?.indexOf(buffer) ?? -1;
    if (index < 0) return;
    this.#buffers!.splice(index, 1);
    (isUnused ? returnBuffer : abandonBuffer)(buffer);
  }

  /** `isUnused` says that no socket and no read uses the buffers any more. Only then are they reused. Idempotent. */
  end(isUnused: boolean): void {
    for (const buffer of this.#buffers ?? []) (isUnused ? returnBuffer : abandonBuffer)(buffer);
    this.#buffers = undefined;
  }
}

/** Calls `use` with a scope that ends when `use` has settled. Nothing may use its buffers then. */
export async function withBuffers<T>(use: (buffers: BufferScope) => Promise<T>): Promise<T> {
  const buffers = new BufferScope();
  try {
    return await use(buffers);
  } finally {
    buffers.end(true);
  }
}
