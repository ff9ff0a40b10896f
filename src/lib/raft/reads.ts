// The reads of this node that wait. First the leader must say up to which index the log has to be applied for
// them, with one question for all waiting reads; then that index must be applied. A question without an answer
// is asked again under a new number, so that a late answer cannot serve reads that began after it was given.

import type { ReadOutcomeKind } from './driver-deps.js';

interface Read {
  readonly until: number;
  readonly done: (outcome: ReadOutcomeKind) => void;
}

interface Question {
  readonly context: number;
  readonly askedAt: number;
  readonly reads: readonly Read[];
}

export class Reads {
  readonly #retryTicks: number;
  #nextContext: number;
  /** No question is asked before this tick. It is set after a refusal, because the leader is busy or not known. */
  #askFrom = 0;
  #waiting: Read[] = [];
  #question: Question | undefined;
  /** Reads whose question has been answered. They are served when the index is applied. */
  #confirmed: { readonly index: number; readonly reads: readonly Read[] }[] = [];

  /** `firstContext` must be above every context used before under this node's id, or random enough to be far from all of them. */
  constructor(retryTicks: number, firstContext: number) {
    this.#retryTicks = retryTicks;
    this.#nextContext = firstContext;
  }

  get size(): number {
    return this.#waiting.length + (this.#question?.reads.length ?? 0);
  }

  add(until: number, done: (outcome: ReadOutcomeKind) => void): void {
    this.#waiting.push({ until, done });
  }

  /** Asks one question for all waiting reads, unless a question is under way. `ask` returns false if there is no one to ask. */
  ask(now: number, ask: (context: number) => boolean): void {
    if (this.#question !== undefined || this.#waiting.length === 0 || now < this.#askFrom) return;
    const context = this.#nextContext++;
    this.#question = { context, askedAt: now, reads: this.#waiting };
    this.#waiting = [];
    if (!ask(context)) this.#takeBack(now + 1);
  }

  #takeBack(askFrom: number): void {
    this.#askFrom = askFrom;
    this.#waiting = [...(this.#question?.reads ?? []), ...this.#waiting];
    this.#question = undefined;
  }

  /** Takes the answer to a question; `index` is undefined if it was refused. Answers to older questions are ignored. */
  answered(now: number, context: number, index: number | undefined): void {
    const question = this.#question;
    if (question?.context !== context) return;
    if (index === undefined) {
      this.#takeBack(now + 1);
      return;
    }
    this.#question = undefined;
    this.#confirmed.push({ index, reads: question.reads });
  }

  /** Serves the reads that need the log applied up to `index` or less. */
  applied(index: number): void {
    const due = this.#confirmed.filter((confirmed) => confirmed.index <= index);
    if (due.length === 0) return;
    this.#confirmed = this.#confirmed.filter((confirmed) => confirmed.index > index);
    for (const { reads } of due) for (const { done } of reads) done('ready');
  }

  tick(now: number): void {
    if (this.#question !== undefined && now - this.#question.askedAt >= this.#retryTicks) this.#takeBack(now);
    const late = ({ until }: Read) => until <= now;
    const given = this.#waiting.filter(late);
    this.#waiting = this.#waiting.filter((read) => !late(read));
    for (const confirmed of this.#confirmed) given.push(...confirmed.reads.filter(late));
    this.#confirmed = this.#confirmed
      .map(({ index, reads }) => ({ index, reads: reads.filter((read) => !late(read)) }))
      .filter(({ reads }) => reads.length > 0);
    for (const { done } of given) done('unavailable');
  }

  stop(): void {
    const reads = [
      ...this.#waiting,
      ...(this.#question?.reads ?? []),
      ...this.#confirmed.flatMap(({ reads }) => reads),
    ];
    this.#waiting = [];
    this.#question = undefined;
    this.#confirmed = [];
    for (const { done } of reads) done('stopped');
  }
}
