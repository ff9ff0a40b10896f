// The test oracle: it records what clients have observed, and derives the states that are allowed after a crash. Each
// write or delete is a change with a start time and, once it returns, an end time. After a crash, a blob must reflect a
// change that no later change has certainly replaced. A change is certain once it is acknowledged and guaranteed
// durable. A failed or in-flight change may or may not have taken effect.

import type { Durability } from '../../src/base/store/blob-store.js';

export type Presence = 'present' | 'absent';
/** 'either': there is no guarantee. */
export type Allowed = Presence | 'either';
export type Outcome = 'acknowledged' | 'refused' | 'nothing happened';

interface Change {
  readonly effect: Presence;
  readonly begin: number;
  end: number;
  acknowledged: boolean;
}

export class Ledger {
  readonly #durability: Durability;
  readonly #changes: Change[][];
  /** The paths that were handed out, and the calls that may take them away. */
  readonly #paths = new Map<number, string>();
  readonly #pathRemovals: { readonly blob: number; end: number }[] = [];
  #time = 0;
  /** With memory durability, changes acknowledged up to this time are durable. */
  #flushed = 0;

  constructor(durability: Durability, presences: readonly Presence[]) {
    this.#durability = durability;
    this.#changes = presences.map((effect) => [{ effect, begin: 0, end: 0, acknowledged: true }]);
  }

  begin(blob: number, effect: Presence): (outcome: Outcome) => void {
    const change: Change = { effect, begin: ++this.#time, end: Number.POSITIVE_INFINITY, acknowledged: false };
    this.#changes[blob]!.push(change);
    const endRemoval = effect === 'absent' ? this.beginPathRemoval(blob) : undefined;
    return (outcome) => {
      endRemoval?.();
      change.end = ++this.#time;
      change.acknowledged = outcome === 'acknowledged';
      const changes = this.#changes[blob]!;
      if (outcome === 'nothing happened') changes.splice(changes.indexOf(change), 1);
    };
  }

  /** Call when a client asks for a blob's path. Call the returned function with the result. */
  beginPath(blob: number): (path: string | undefined) => void {
    const begin = ++this.#time;
    return (path) => {
      const isDisputed = this.#pathRemovals.some((removal) => removal.blob === blob && removal.end > begin);
      if (path !== undefined && !isDisputed) this.#paths.set(blob, path);
    };
  }

  /** Call around an operation that allows the store to remove a blob's file. */
  beginPathRemoval(blob: number): () => void {
    const removal = { blob, end: Number.POSITIVE_INFINITY };
    this.#pathRemovals.push(removal);
    this.#paths.delete(blob);
    return () => {
      removal.end = ++this.#time;
    };
  }

  /** The files that must exist, now and after a crash. */
  get paths(): string[] {
    return [...this.#paths.values()];
  }

  /** Call when the store starts a flush. Call the returned function when the flush has finished. */
  beginFlush(): () => void {
    const time = ++this.#time;
    return () => {
      this.#flushed = Math.max(this.#flushed, time);
    };
  }

  /** What each blob may be after a crash now. */
  afterCrash(): Allowed[] {
    const until = this.#durability === 'disk' ? Number.POSITIVE_INFINITY : this.#flushed;
    return this.#changes.map((changes) => outcomeOf(changes, until));
  }

  /** What each blob may be in the running store now. */
  whileRunning(): Allowed[] {
    return this.#changes.map((changes) => outcomeOf(changes, Number.POSITIVE_INFINITY));
  }
}

function outcomeOf(changes: readonly Change[], flushed: number): Allowed {
  let lastCertainBegin = 0;
  for (const { acknowledged, begin, end } of changes) {
    if (acknowledged && end <= flushed) lastCertainBegin = Math.max(lastCertainBegin, begin);
  }
  const effects = new Set(changes.filter(({ end }) => end >= lastCertainBegin).map(({ effect }) => effect));
  return effects.size === 1 ? [...effects][0]! : 'either';
}
