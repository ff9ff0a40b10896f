// This node's pending linearizable reads. One ReadIndex request to the leader covers all waiting reads, which are
// served once its index is applied. A request that gets no response is retried with a new context, so that a late
// response cannot serve reads that started after it was sent.

import type { ReadOutcomeKind } from './driver-deps.js';

interface Read {
  readonly until: number;
  readonly done: (outcome: ReadOutcomeKind) => void;
}

interface ReadIndexCall {
  readonly context: number;
  readonly sentAt: number;
  readonly reads: readonly Read[];
}

export class Reads {
  readonly #retryTicks: number;
  #nextContext: number;
  /** No request is sent before this tick. Set after a refusal, when the leader is busy or unknown. */
  #notBefore = 0;
  #waiting: Read[] = [];
  #request: ReadIndexCall | undefined;
  /** Reads that have their index, and wait for it to be applied. */
  #confirmed: { readonly index: number; readonly reads: readonly Read[] }[] = [];

  /** `firstContext` must be above every context used before under this node's id, or random enough to be far from all of them. */
  constructor(retryTicks: number, firstContext: number) {
    this.#retryTicks = retryTicks;
    this.#nextContext = firstContext;
  }

  get size(): number {
    return this.#waiting.length + (this.#request?.reads.length ?? 0);
  }

  add(until: number, done: (outcome: ReadOutcomeKind) => void): void {
    this.#waiting.push({ until, done });
  }

  /** Sends one request for all waiting reads, unless one is in flight. `send` returns false if no leader is known. */
  sendRequest(now: number, send: (context: number) => boolean): void {
    if (this.#request !== undefined || this.#waiting.length === 0 || now < this.#notBefore) return;
    const context = this.#nextContext++;
    this.#request = { context, sentAt: now, reads: this.#waiting };
    this.#waiting = [];
    if (!send(context)) this.#requeue(now + 1);
  }

  #requeue(notBefore: number): void {
    this.#notBefore = notBefore;
    this.#waiting = [...(this.#request?.reads ?? []), ...this.#waiting];
    this.#request = undefined;
  }

  /** Handles a response; `index` is undefined for a refusal. Responses to older requests are ignored. */
  handleResponse(now: number, context: number, index: number | undefined): void {
    const request = this.#request;
    if (request?.context !== context) return;
    if (index === undefined) {
      this.#requeue(now + 1);
      return;
    }
    this.#request = undefined;
    this.#confirmed.push({ index, reads: request.reads });
  }

  /** Serves the reads that need the log applied up to `index` or less. */
  applied(index: number): void {
    const due = this.#confirmed.filter((confirmed) => confirmed.index <= index);
    if (due.length === 0) return;
    this.#confirmed = this.#confirmed.filter((confirmed) => confirmed.index > index);
    for (const { reads } of due) for (const { done } of reads) done('ready');
  }

  tick(now: number): void {
    if (this.#request !== undefined && now - this.#request.sentAt >= this.#retryTicks) this.#requeue(now);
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
    const reads = [...this.#waiting, ...(this.#request?.reads ?? []), ...this.#confirmed.flatMap(({ reads }) => reads)];
    this.#waiting = [];
    this.#request = undefined;
    this.#confirmed = [];
    for (const { done } of reads) done('stopped');
  }
}
