// This node's view of the tails of all unsettled streams. Readers wait here for appends.

import type { FollowedRows } from '../../meta/followed-rows.js';
import type { Compare } from '../../meta/kv.js';
import { decodeTail, type StreamTail, streamKeys } from './stream-rows.js';

/** A tail and the metadata revision at which it was written. */
export interface KnownTail {
  readonly tail: StreamTail;
  readonly revision: number;
}

/** The compare-and-swap condition on the tail. */
export function tailUnchanged({ tail, revision }: KnownTail): Compare {
  return { key: streamKeys.tail(tail.id), target: 'revision', is: '=', value: revision };
}

interface Followed {
  known: KnownTail | undefined;
  readonly waiting: Set<() => void>;
}

export class StreamTails {
  readonly #rows: Pick<FollowedRows, 'get' | 'under' | 'onChange'>;
  readonly #leaving: AbortSignal;
  readonly #stopFollowing: () => void;
  /** The tails that have waiters, by stream id. */
  readonly #followed = new Map<string, Followed>();

  /** `rows` follows `streamKeys.tailsPrefix`. All waits end when `leaving` aborts. */
  constructor(rows: Pick<FollowedRows, 'get' | 'under' | 'onChange'>, leaving: AbortSignal) {
    this.#rows = rows;
    this.#leaving = leaving;
    leaving.addEventListener('abort', () => {
      for (const { waiting } of [...this.#followed.values()]) for (const wake of [...waiting]) wake();
    });
    this.#stopFollowing = rows.onChange((changed) => this.#wake(changed));
  }

  /** Returns undefined if the stream is settled, does not exist, or is not yet known to this node. */
  find(id: string): KnownTail | undefined {
    const followed = this.#followed.get(id);
    return followed === undefined ? this.#read(id) : followed.known;
  }

  *all(): Generator<StreamTail> {
    for (const { value } of this.#rows.under(streamKeys.tailsPrefix)) yield decodeTail(value);
  }

  /** Resolves when the tail differs from `seen`, the signal aborts, or the server stops. */
  async changed(id: string, seen: KnownTail | undefined, signal: AbortSignal): Promise<void> {
    const followed = this.#followed.get(id) ?? { known: this.#read(id), waiting: new Set() };
    if (followed.known?.revision !== seen?.revision || signal.aborted || this.#leaving.aborted) return;
    this.#followed.set(id, followed);
    await new Promise<void>((resolve) => {
      const wake = () => {
        signal.removeEventListener('abort', wake);
        followed.waiting.delete(wake);
        if (followed.waiting.size === 0) this.#followed.delete(id);
        resolve();
      };
      followed.waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }

  close(): void {
    this.#stopFollowing();
  }

  #read(id: string): KnownTail | undefined {
    const row = this.#rows.get(`${streamKeys.tailsPrefix}${id}`);
    return row && { tail: decodeTail(row.value), revision: row.revision };
  }

  /** Visits only the changed tails, so that waiters on idle streams cost nothing. */
  #wake(changed?: readonly string[]): void {
    const ids = changed?.map((key) => key.slice(streamKeys.tailsPrefix.length)) ?? [...this.#followed.keys()];
    for (const id of ids) {
      const followed = this.#followed.get(id);
      if (followed === undefined) continue;
      const row = this.#rows.get(`${streamKeys.tailsPrefix}${id}`);
      if (row?.revision === followed.known?.revision) continue;
      followed.known = this.#read(id);
      for (const wake of [...followed.waiting]) wake();
    }
  }
}
