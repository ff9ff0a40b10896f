// A budget of work per event loop turn, shared by all long-running calls, so that many concurrent calls block the event
// loop no longer than one would.

interface Waiting {
  readonly count: number;
  readonly begin: () => void;
}

export class TurnBudget {
  #used = 0;
  #waiting: Waiting[] = [];
  #ends = false;

  /** Allows `countMax` units of work in one turn. */
  constructor(private readonly countMax: number) {}

  /** Requests `count` units of work, in FIFO order. Returns a promise only if the caller has to wait. */
  take(count: number): Promise<void> | undefined {
    if (this.#waiting.length === 0 && this.#fits(count)) {
      this.#use(count);
      return undefined;
    }
    return new Promise((resolve) => this.#waiting.push({ count, begin: resolve }));
  }

  /** A step larger than a whole turn gets a turn of its own. */
  #fits(count: number): boolean {
    return this.#used === 0 || this.#used + count <= this.countMax;
  }

  #use(count: number): void {
    this.#used += count;
    if (this.#ends) return;
    this.#ends = true;
    setImmediate(() => this.#nextTurn());
  }

  #nextTurn(): void {
    this.#ends = false;
    this.#used = 0;
    let begun = 0;
    for (const { count, begin } of this.#waiting) {
      if (!this.#fits(count)) break;
      this.#use(count);
      begin();
      begun++;
    }
    this.#waiting.splice(0, begun);
  }
}
