// What names cost: the bytes of all blobs that a name reaches with all its versions, and of those that no other name reaches.
// One pass over all roots finds both. It takes some 40 bytes of memory for each blob, so one at a time is under way.

import { refuseWhenCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { KvStore } from '../../meta/kv.js';
import { HashNumbers } from './hash-set.js';
import { PassedMarks } from './marks.js';
import type { Holder, RootKind } from './root.js';
import { rootRows } from './root-rows.js';

export interface NameUsage {
  readonly kind: Holder['kind'];
  readonly name: string;
  /** Of all blobs that the name reaches, each counted once. */
  readonly bytes: number;
  /** Of those that no other name reaches. */
  readonly aloneBytes: number;
}

export interface Usage {
  /** Those that reach the most come first. */
  readonly names: readonly NameUsage[];
  /** Of all blobs that any name reaches, each counted once. */
  readonly totalBytes: number;
}

export interface UsageMeterDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly store: Pick<BlobStore, 'stat'>;
  readonly kinds: readonly RootKind[];
}

export class UsageMeter {
  readonly #deps: UsageMeterDeps;
  readonly #turns = new Semaphore(1);

  constructor(deps: UsageMeterDeps) {
    this.#deps = deps;
  }

  /** Waits for its turn. Blobs that are missing count nothing. `canceled` when the signal has aborted. */
  measure(signal?: AbortSignal): Promise<Usage> {
    return this.#turns.run(() => this.#measure(signal));
  }

  async #measure(signal: AbortSignal | undefined): Promise<Usage> {
    const { kv, store, kinds } = this.#deps;
    const scales = new Scales(store, signal);
    for (const kind of kinds) {
      if (kind.holder === undefined) continue;
      let latest: string | undefined;
      for await (const items of rootRows(kv, kind.prefix)) {
        for (const item of items) {
          const holder = kind.holder(item);
          if (holder.id !== latest) scales.turnTo({ kind: holder.kind, name: await holder.name() });
          latest = holder.id;
          await kind.root(item).mark(scales.marks);
          await scales.settle();
        }
      }
    }
    return scales.read();
  }
}

class Scales {
  /** Of each blob, the number of the last name that reached it, doubled; and one more when it was not the only one. */
  readonly #reached = new HashNumbers();
  readonly #names: { kind: Holder['kind']; name: string; bytes: number; aloneBytes: number }[] = [];
  #totalBytes = 0;
  /** Blobs whose size is still to be looked up: nodes, which are few. */
  #unweighed: BlobHash[] = [];
  marks = new PassedMarks(() => {});

  constructor(
    private readonly store: Pick<BlobStore, 'stat'>,
    private readonly signal: AbortSignal | undefined,
  ) {}

  /** What is marked from now on is reached by this name. */
  turnTo(name: Pick<NameUsage, 'kind' | 'name'>): void {
    this.#names.push({ ...name, bytes: 0, aloneBytes: 0 });
    this.marks = new PassedMarks((blob, size) => {
      refuseWhenCanceled(this.signal);
      if (size !== undefined) this.#weigh(blob, size);
      // A copy, because the hash may be a view of a whole node.
      else this.#unweighed.push(blob.slice() as BlobHash);
    });
  }

  /** Weighs what is left. */
  async settle(): Promise<void> {
    const blobs = this.#unweighed;
    this.#unweighed = [];
    for (let at = 0; at < blobs.length; at += limits.lookupSliceCountMax) {
      const slice = blobs.slice(at, at + limits.lookupSliceCountMax);
      const stats = await this.store.stat(slice);
      for (const [i, blob] of slice.entries()) this.#weigh(blob, stats[i]?.size ?? 0);
    }
  }

  #weigh(blob: BlobHash, size: number): void {
    const index = this.#names.length - 1;
    const name = this.#names[index]!;
    const last = this.#reached.get(blob);
    if (last !== undefined && last >>> 1 === index) return;
    name.bytes += size;
    if (last === undefined) {
      name.aloneBytes += size;
      this.#totalBytes += size;
    } else if (last % 2 === 0) {
      this.#names[last >>> 1]!.aloneBytes -= size;
    }
    this.#reached.set(blob, 2 * index + (last === undefined ? 0 : 1));
  }

  read(): Usage {
    const names = this.#names.sort((a, b) => b.bytes - a.bytes);
    return { names, totalBytes: this.#totalBytes };
  }
}
