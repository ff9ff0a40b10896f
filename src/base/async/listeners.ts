// A set of callbacks for one event. They run synchronously, in the order in which they were added.

export class Listeners<Args extends readonly unknown[] = []> {
  readonly #listeners = new Set<(...args: Args) => void>();

  /** Returns a function that removes the listener. */
  add(listener: (...args: Args) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** A listener that is added or removed during the call does not take part in it any further. */
  emit(...args: Args): void {
    if (this.#listeners.size === 0) return;
    for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) listener(...args);
  }
}
