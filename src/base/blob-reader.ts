// Reads a `Blob`, and fails if it is a file that has changed since the user picked it. Chromium, WebKit and Node refuse to read
// such a file. Firefox returns its new bytes, and keeps the old size and time. Only `stream()` shows the true length there, so
// the reader compares what it has read with a second pass before it returns the last byte.

import { CairnError } from './errors.js';

const emptyChecksum = 0x811c9dc5;

export class ChangedBlobError extends CairnError {
  constructor(cause?: unknown) {
    super(
      'failed_precondition',
      `the source failed: it has changed since it was selected, or is unreadable${cause ? ` (${cause})` : ''}`,
      { cause },
    );
  }
}

export class BlobReader {
  readonly #blob: Blob;
  readonly #verifies: boolean;
  /** Covers the first read of each byte before `#checkedSize`. */
  #checksum = emptyChecksum;
  #checkedSize = 0;

  constructor(blob: Blob) {
    const { navigator } = globalThis as { navigator?: { userAgent?: string } };
    this.#blob = blob;
    this.#verifies = 'lastModified' in blob && /\bGecko\//.test(navigator?.userAgent ?? '');
  }

  /** Returns fewer bytes only at the end. Reads may go back, but must not skip bytes. Throws `ChangedBlobError`. */
  async read(start: number, length: number): Promise<Uint8Array<ArrayBuffer>> {
    const end = Math.min(start + length, this.#blob.size);
    try {
      const bytes = new Uint8Array(await this.#blob.slice(start, end).arrayBuffer());
      if (bytes.length === end - start && (!this.#verifies || (await this.#isConsistent(bytes, start, end))))
        return bytes;
    } catch (cause) {
      throw new ChangedBlobError(cause);
    }
    throw new ChangedBlobError();
  }

  async #isConsistent(bytes: Uint8Array, start: number, end: number): Promise<boolean> {
    this.#checksum = fnv1a(bytes.subarray(this.#checkedSize - start), this.#checksum);
    this.#checkedSize = Math.max(this.#checkedSize, end);
    if (end < this.#blob.size) return true;
    const pieces = this.#blob.stream().getReader();
    let [size, checksum] = [0, emptyChecksum];
    for (let next = await pieces.read(); !next.done && size <= end; next = await pieces.read()) {
      size += next.value.length;
      checksum = fnv1a(next.value, checksum);
    }
    await pieces.cancel();
    return size === end && checksum === this.#checksum;
  }
}

/** Web Crypto cannot hash in steps, and exists only in secure contexts. */
function fnv1a(bytes: Uint8Array, before: number): number {
  let checksum = before;
  for (let at = 0; at < bytes.length; at++) checksum = Math.imul(checksum ^ bytes[at]!, 0x01000193);
  return checksum;
}
