// An in-memory mirror of all rows under a prefix, kept current by a watch. While the watch is down, `isCurrent` is
// false, and a caller that must not miss a change must not rely on the rows.

import { Listeners } from '../base/async/listeners.js';
import { type Clock, sleep } from '../base/clock.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { keyName, prefixRange, textKey } from './keys.js';
import type { KeyValue, KvStore } from './kv.js';

export interface FollowedRowsDeps {
  readonly kv: Pick<KvStore, 'range' | 'watch'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly prefix: string;
  /** Called when the watch fails. The rows are reloaded shortly after. */
  readonly onFailed: (error: unknown) => void;
}

export class FollowedRows {
  readonly #stopping = new AbortController();
  /** By `keyName`. */
  #rows = new Map<string, KeyValue>();
  #revision = 0;
  #isCurrent = false;
  readonly #listeners = new Listeners<[changed?: readonly string[] | undefined]>();
  #following: Promise<void> | undefined;

  private constructor(private readonly deps: FollowedRowsDeps) {}

  /** Resolves once all rows are loaded. Rejects if the metadata store fails. */
  static async open(deps: FollowedRowsDeps): Promise<FollowedRows> {
    const rows = new FollowedRows(deps);
    await rows.#readAll();
    rows.#following = rows.#follow();
    return rows;
  }

  /** The mirror includes every change up to this revision. */
  get revision(): number {
    return this.#revision;
  }

  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  get(key: string): KeyValue | undefined {
    return this.#rows.get(nameOfText(key));
  }

  /** Yields the rows with this key prefix, in no particular order. */
  *under(prefix: string): Generator<KeyValue> {
    const name = nameOfText(prefix);
    for (const [key, row] of this.#rows) if (key.startsWith(name)) yield row;
  }

  /**
   * Calls back after every change, and when `isCurrent` changes. `changed` lists the `keyName`s of the changed rows, or
   * is undefined if any may have changed. Returns a function that unsubscribes.
   */
  onChange(listener: (changed?: readonly string[]) => void): () => void {
    return this.#listeners.add(listener);
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#following;
  }

  async #readAll(): Promise<void> {
    const { kv, prefix } = this.deps;
    const range = prefixRange(textKey(prefix));
    const rows = new Map<string, KeyValue>();
    let page = await kv.range(range);
    const { revision } = page;
    for (;;) {
      for (const item of page.items) rows.set(keyName(item.key), item);
      if (!page.more) break;
      page = await kv.range(range, { revision, after: page.items.at(-1)!.key });
    }
    this.#rows = rows;
    this.#revision = revision;
  }

  /** Never rejects. */
  async #follow(): Promise<void> {
    const { kv, clock, prefix, onFailed } = this.deps;
    const { signal } = this.#stopping;
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      try {
        if (!isFirst) await this.#readAll();
        this.#changed(true);
        const options = { from: this.#revision + 1, signal, endsWhenCutOff: true };
        for await (const { revision, events } of kv.watch(prefixRange(textKey(prefix)), options)) {
          const changed = events.map((event) => {
            const name = keyName(event.kind === 'put' ? event.item.key : event.key);
            if (event.kind === 'put') this.#rows.set(name, event.item);
            else this.#rows.delete(name);
            return name;
          });
          this.#revision = revision;
          this.#changed(true, changed);
        }
      } catch (error) {
        if (!signal.aborted) onFailed(error);
      }
      this.#changed(false);
      await sleep(clock, metadataLimits.followRetryMilliseconds, signal);
    }
  }

  #changed(isCurrent: boolean, changed?: readonly string[]): void {
    this.#isCurrent = isCurrent;
    this.#listeners.emit(changed);
  }
}

/** Returns the `keyName` of a text key. This runs on every write, so ASCII, which is its own name, has a fast path. */
function nameOfText(text: string): string {
  return /^[ -~]*$/.test(text) ? text : keyName(textKey(text));
}
