// Tees one stream to several readers in lockstep. The next piece is read only when every reader has finished the last
// one, because the source may reuse its buffer. While a quorum waits for the next piece, the other readers spend their
// allowance (`peers/replica-lag.ts`), and are dropped when it runs out.

import { Interruptible } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { tooSlow } from '../peers/node-stores.js';
import { lagStepMilliseconds, lagStepsCountMax, type ReplicaLag } from '../peers/replica-lag.js';

/**
 * Socket buffers hide how long the quorum works on a piece, so a slightly slower reader seems to cause the whole wait. Each
 * piece therefore also counts as work at this rate, and a reader that reaches about 10 MB/s is never dropped.
 */
const assumedBytesPerMillisecond = 20_000;

interface Reader {
  readonly nodeId: string;
  /** Resolves the reader's pending `next`; undefined while the reader is processing a piece. */
  take: ((piece: Promise<IteratorResult<Uint8Array>>) => void) | undefined;
  readonly leaving: AbortController;
}

export interface SharedPieces {
  readonly pieces: AsyncIterable<Uint8Array>;
  /** Aborts when this reader is dropped for being too slow. */
  readonly left: AbortSignal;
  /** Call this when the reader is finished, so that the others do not wait for it. */
  leave(): void;
}

export class SharedSource {
  readonly #source: Interruptible;
  readonly #readers = new Set<Reader>();
  #isQuorum: (nodeIds: readonly string[]) => boolean = () => false;
  /** The readers that delay a quorum, since `#accountedAt`. */
  #stragglers: readonly Reader[] = [];
  #accountedAt = 0;
  #cancelStallTimer: (() => void) | undefined;
  #failure: { readonly reason: unknown } | undefined;

  constructor(
    source: AsyncIterable<Uint8Array>,
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
    private readonly lag: ReplicaLag,
  ) {
    this.#source = new Interruptible(source);
  }

  get failure(): { readonly reason: unknown } | undefined {
    return this.#failure;
  }

  /** Creates a reader for each node. Call it once. */
  readers(nodeIds: readonly string[], isQuorum: (nodeIds: readonly string[]) => boolean): Map<string, SharedPieces> {
    this.#isQuorum = isQuorum;
    this.#accountedAt = this.clock.monotonic();
    return new Map(nodeIds.map((nodeId) => [nodeId, this.#reader(nodeId)]));
  }

  #reader(nodeId: string): SharedPieces {
    const reader: Reader = { nodeId, take: undefined, leaving: new AbortController() };
    this.#readers.add(reader);
    const leave = () => {
      this.#readers.delete(reader);
      this.#advance();
    };
    const pieces: AsyncIterable<Uint8Array> = {
      [Symbol.asyncIterator]: () => ({
        next: () => {
          if (!this.#readers.has(reader)) return Promise.reject(tooSlow);
          return new Promise((resolve) => {
            reader.take = resolve;
            this.#advance();
          });
        },
        async return() {
          leave();
          return { done: true, value: undefined };
        },
      }),
    };
    return { pieces, left: reader.leaving.signal, leave };
  }

  abandon(): void {
    this.#cancelStallTimer?.();
    this.#source.abandon();
  }

  #advance(): void {
    this.#account();
    const waiting = [...this.#readers].filter(({ take }) => take !== undefined);
    if (waiting.length === 0) return;
    if (waiting.length < this.#readers.size) {
      if (this.#isQuorum(waiting.map(({ nodeId }) => nodeId))) this.#stragglers = this.#working();
      if (this.#cancelStallTimer === undefined) this.#startStallTimer(lagStepsCountMax);
      return;
    }
    this.#cancelStallTimer?.();
    this.#cancelStallTimer = undefined;
    const next = this.#source.next().then(
      (value): IteratorResult<Uint8Array> => {
        if (value === undefined) return { done: true, value };
        for (const { nodeId } of waiting) this.lag.credit(nodeId, value.length / assumedBytesPerMillisecond);
        return { done: false, value };
      },
      (reason) => {
        this.#failure ??= { reason };
        throw reason;
      },
    );
    for (const reader of waiting) {
      const { take } = reader;
      reader.take = undefined;
      take!(next);
    }
  }

  #working(): Reader[] {
    return [...this.#readers].filter(({ take }) => take === undefined);
  }

  /** Charges the time since the last call to the stragglers. The other readers earn allowance for it. */
  #account(): void {
    const now = this.clock.monotonic();
    const elapsed = now - this.#accountedAt;
    const stragglers = this.#stragglers;
    this.#accountedAt = now;
    this.#stragglers = [];
    for (const reader of this.#readers) if (!stragglers.includes(reader)) this.lag.credit(reader.nodeId, elapsed);
    for (const reader of stragglers) {
      if (!this.#readers.has(reader)) continue;
      this.lag.charge(reader.nodeId, elapsed);
      // The quorum may have lost a reader meanwhile.
      if (this.lag.isBehind(reader.nodeId) && this.#hasQuorumWithout(reader)) this.#drop(reader);
    }
  }

  #hasQuorumWithout(reader: Reader): boolean {
    return this.#isQuorum([...this.#readers].filter((other) => other !== reader).map(({ nodeId }) => nodeId));
  }

  #startStallTimer(steps: number): void {
    this.#cancelStallTimer = this.clock.after(lagStepMilliseconds, () => {
      this.#cancelStallTimer = undefined;
      if (steps > 1) this.#startStallTimer(steps - 1);
      else for (const reader of this.#working()) this.#drop(reader);
      this.#advance();
    });
  }

  #drop(reader: Reader): void {
    this.#readers.delete(reader);
    reader.take?.(Promise.reject(tooSlow));
    reader.leaving.abort(tooSlow);
  }
}
