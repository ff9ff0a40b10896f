// This node's pending proposals and their callbacks. Only the entry applied at a proposal's index decides its outcome.
// A proposal that was truncated from this node's log may still commit: another node may hold it and become leader.

import type { ProposalOutcome } from './driver-deps.js';
import type { Entry } from './entry.js';

interface Waiting<Result> {
  readonly term: number;
  readonly until: number;
  readonly done: (outcome: ProposalOutcome<Result>) => void;
}

export class Proposals<Result> {
  /** By index. An index has several proposals if this node has led more than once. */
  readonly #waiting = new Map<number, Waiting<Result>[]>();
  size = 0;

  /** Registers a proposal appended at `index`. If it is still pending at tick `until`, its outcome is `unknown`. */
  add(index: number, term: number, until: number, done: (outcome: ProposalOutcome<Result>) => void): void {
    const waiting = { term, until, done };
    this.size++;
    this.#waiting.getOrInsert(index, []).push(waiting);
  }

  /** Reports committed entries whose results are certain but not yet applied. Only commands complete this early. */
  known(entries: readonly Entry[], results: readonly Result[]): void {
    entries.forEach((entry, at) => {
      if (entry.kind === 'command') this.#complete(entry, results[at]!);
    });
  }

  applied(entries: readonly Entry[], results: readonly Result[]): void {
    entries.forEach((entry, at) => {
      this.#complete(entry, results[at]!);
    });
  }

  #complete({ index, term }: Entry, result: Result): void {
    for (const waiting of this.#take(index)) {
      if (waiting.term === term) waiting.done({ kind: 'applied', index, result });
      else waiting.done({ kind: 'superseded' });
    }
  }

  #take(index: number): readonly Waiting<Result>[] {
    const waiting = this.#waiting.get(index);
    if (waiting === undefined) return [];
    this.#waiting.delete(index);
    this.size -= waiting.length;
    return waiting;
  }

  /** A snapshot has replaced everything up to `end`: the outcome of these proposals cannot be known. */
  skipped(end: number): void {
    for (const index of this.#waiting.keys()) if (index <= end) this.#giveUp(this.#take(index));
  }

  tick(now: number): void {
    for (const [index, waiting] of this.#waiting) {
      if (waiting.every(({ until }) => until > now)) continue;
      this.#take(index);
      for (const { term, until, done } of waiting) if (until > now) this.add(index, term, until, done);
      this.#giveUp(waiting.filter(({ until }) => until <= now));
    }
  }

  stop(): void {
    this.skipped(Number.POSITIVE_INFINITY);
  }

  #giveUp(waiting: readonly Waiting<Result>[]): void {
    for (const { done } of waiting) done({ kind: 'unknown' });
  }
}
