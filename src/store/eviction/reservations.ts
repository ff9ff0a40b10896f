// The space that a cache has reserved for writes in flight, and the queue of writes that wait for space. Freed space
// goes to the queue in order of arrival. Later writes may overtake one that does not fit yet, but cannot starve it.

export interface WaitingWrite {
  readonly bytes: number;
  /** Set once the write has left the queue with a reservation. */
  isAdmitted: boolean;
  readonly admission: PromiseWithResolvers<void>;
  /** The rounds of eviction that fell short, and served neither this write nor one before it. */
  failedTries: number;
  /** The size of the later writes that were admitted while this one was first in the queue. */
  overtakenBytes: number;
}

export class Reservations {
  #reservedBytes = 0;
  readonly #waiting = new Set<WaitingWrite>();
  /** Cached until the queue shrinks or `#attainableBytes` changes. */
  #wantedBytes: number | undefined;
  #attainableBytes = 0;
  #settling: { leftBytes: number; resolve(): void } | undefined;

  /** Eviction always tries to make space for a write of up to `smallBytesMax`. */
  constructor(private readonly smallBytesMax: number) {}

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  get waiting(): ReadonlySet<WaitingWrite> {
    return this.#waiting;
  }

  /** The space that waiting writes need. Leaves out a large blob that cannot fit, which would empty the cache in vain. */
  get wantedBytes(): number {
    this.#wantedBytes ??= [...this.#waiting].reduce((wanted, { bytes }) => this.#addWanted(wanted, bytes), 0);
    return this.#wantedBytes;
  }

  #addWanted(wanted: number, bytes: number): number {
    return bytes <= this.smallBytesMax || wanted + bytes <= this.#attainableBytes ? wanted + bytes : wanted;
  }

  /** Whether `wantedBytes` depends on `setAttainable`. */
  get hasLargeWrite(): boolean {
    return [...this.#waiting].some(({ bytes }) => bytes > this.smallBytesMax);
  }

  /** Sets the most that eviction could make space for. */
  setAttainable(bytes: number): void {
    [this.#attainableBytes, this.#wantedBytes] = [bytes, undefined];
  }

  take(bytes: number): void {
    this.#reservedBytes += bytes;
  }

  settle(bytes: number): void {
    this.#reservedBytes -= bytes;
    if (this.#settling === undefined) return;
    this.#settling.leftBytes -= bytes;
    if (this.#settling.leftBytes > 0) return;
    this.#settling.resolve();
    this.#settling = undefined;
  }

  /** Resolves when writes have settled as many bytes as are reserved now. A later call abandons this one. */
  async untilSettled(): Promise<void> {
    if (this.#reservedBytes === 0) return;
    await new Promise<void>((resolve) => {
      this.#settling = { leftBytes: this.#reservedBytes, resolve };
    });
  }

  enqueue(bytes: number): WaitingWrite {
    const write = {
      bytes,
      isAdmitted: false,
      admission: Promise.withResolvers<void>(),
      failedTries: 0,
      overtakenBytes: 0,
    };
    this.#wantedBytes = this.#addWanted(this.wantedBytes, bytes);
    this.#waiting.add(write);
    return write;
  }

  dequeue(write: WaitingWrite): void {
    if (this.#waiting.delete(write)) this.#wantedBytes = undefined;
  }

  /** Reserves space for the waiting writes that fit, earliest first. */
  admit(fits: (bytes: number) => boolean): void {
    let first: WaitingWrite | undefined;
    for (const write of this.#waiting) {
      if (first !== undefined && first.overtakenBytes >= first.bytes) return;
      if (!fits(write.bytes)) {
        if (this.#addWanted(0, write.bytes) > 0) first ??= write;
        continue;
      }
      if (first !== undefined) first.overtakenBytes += write.bytes;
      this.take(write.bytes);
      this.dequeue(write);
      write.isAdmitted = true;
      write.admission.resolve();
    }
  }
}
