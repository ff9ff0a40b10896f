// The receiver's side of a flow-control window (RFC 9113, section 5.2).

import { kib } from '../../base/units.js';

/** Consumed bytes are announced at half a window, or at this many. */
const unannouncedWindowBytesMax = 512 * kib;

export class ReceiveWindow {
  #size: number;
  /** Bytes that the peer may still send. */
  #left: number;
  /** Consumed bytes not yet announced in a WINDOW_UPDATE. */
  #unannounced = 0;

  constructor(bytes: number) {
    this.#size = bytes;
    this.#left = bytes;
  }

  get size(): number {
    return this.#size;
  }

  /** Counts received bytes. Returns false if they exceed the window by more than `overdraftBytes`. */
  receive(bytes: number, overdraftBytes = 0): boolean {
    this.#left -= bytes;
    // A revoked overdraft can leave the window negative, and an empty frame is still allowed then.
    return bytes === 0 || this.#left + overdraftBytes >= 0;
  }

  /** Counts consumed bytes. Returns the WINDOW_UPDATE increment to send: 0 until it is worth a frame. */
  take(bytes: number): number {
    this.#unannounced += bytes;
    return this.#unannounced < Math.min(this.#size / 2, unannouncedWindowBytesMax) ? 0 : this.#announce();
  }

  /** Enlarges the window. Returns the WINDOW_UPDATE increment to send. */
  widen(bytes: number): number {
    this.#size += bytes;
    this.#unannounced += bytes;
    return this.#announce();
  }

  #announce(): number {
    const increment = this.#unannounced;
    this.#left += increment;
    this.#unannounced = 0;
    return increment;
  }
}
