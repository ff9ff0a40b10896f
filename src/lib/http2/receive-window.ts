// The receiver's side of a flow-control window (RFC 9113, section 5.2).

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

  /** Counts received bytes. Returns false if they exceed the window. */
  receive(bytes: number): boolean {
    this.#left -= bytes;
    return this.#left >= 0;
  }

  /** Counts consumed bytes. Returns the WINDOW_UPDATE increment to send: 0 until half the window is consumed. */
  take(bytes: number): number {
    this.#unannounced += bytes;
    return this.#unannounced < this.#size / 2 ? 0 : this.#announce();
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
