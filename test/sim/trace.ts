// Records what happened as one number, and on request as lines. Two runs with the same seed must end with the same number.

import type { Entry } from '../../src/lib/raft/entry.js';

export class Trace {
  #hash = 0x811c9dc5;
  /** The newest lines, if they are wanted. */
  readonly #lines: string[] = [];
  readonly #linesMax: number;

  constructor(linesMax: number) {
    this.#linesMax = linesMax;
  }

  record(...numbers: number[]): void {
    for (const number of numbers) this.#hash = Math.imul(this.#hash ^ (number | 0), 0x01000193) ^ (this.#hash >>> 15);
  }

  /** `line` is made only if lines are wanted. */
  line(line: () => string): void {
    if (this.#linesMax === 0) return;
    this.#lines.push(line());
    if (this.#lines.length > 2 * this.#linesMax) this.#lines.splice(0, this.#linesMax);
  }

  get hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0');
  }

  get lines(): readonly string[] {
    return this.#lines.slice(-this.#linesMax);
  }
}

const fingerprints = new WeakMap<Entry, number>();

/** A hash of an entry's content, without its index and term. */
export function fingerprint(entry: Entry): number {
  let hash = fingerprints.get(entry);
  if (hash === undefined) {
    hash = Math.imul(entry.kind.length + 31 * entry.version, 0x9e3779b1) | 0;
    for (const byte of entry.data) hash = Math.imul(hash ^ byte, 0x01000193) | 0;
    fingerprints.set(entry, hash);
  }
  return hash;
}
