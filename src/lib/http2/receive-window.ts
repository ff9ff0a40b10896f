// How much a peer may send before it hears from us again (RFC 9113, section 5.2).

export class ReceiveWindow {
  #size: number;
  /** What the peer may send now. */
  #left: number;
  /** Bytes that were taken, and of which the peer does not know yet. */
  #untold = 0;

  constructor(bytes: number) {
    this.#size = bytes;
    this.#left = bytes;
  }

  /** Counts bytes that have come; false when they are more than were allowed. */
  receive(bytes: number): boolean {
    this.#left -= bytes;
    return this.#left >= 0;
  }

  /** Counts bytes that need no room any more. Returns what to tell the peer: nothing, until it is worth a frame. */
  take(bytes: number): number {
    this.#untold += bytes;
    return this.#untold < this.#size / 2 ? 0 : this.#tell();
  }

  /** Lets the peer send so many more at a time. Returns what to tell it. */
  widen(bytes: number): number {
    this.#size += bytes;
    this.#untold += bytes;
    return this.#tell();
  }

  #tell(): number {
    const told = this.#untold;
    this.#left += told;
    this.#untold = 0;
    return told;
  }
}
