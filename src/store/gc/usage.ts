// Space usage by name: the bytes that are reachable from all versions of a name, and the bytes that no other name
// shares. One pass over the roots computes both. It takes about 40 bytes of memory per blob, so passes run one at a
// time. A chunked blob counts as its chunks and its manifest, like a file.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { callLimits } from '../../base/limits/call.js';
import { isWithin, type Within } from '../../base/names/namespace.js';
import type { RootLabel } from '../../base/names/root-label.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KvStore } from '../../meta/kv.js';
import { HashNumbers } from './hash-set.js';
import { CallbackMarks } from './marks.js';
import type { Holder, Referrer, RootKind } from './root.js';
import { rootRows } from './root-rows.js';

export interface NameUsage {
  readonly kind: Holder['kind'];
  readonly name: string;
  /** The total size of the distinct blobs that are reachable from the name. */
  readonly bytes: number;
  /** The share of `bytes` that no other name references. */
  readonly aloneBytes: number;
}

export interface Usage {
  /** Largest first. */
  readonly names: readonly NameUsage[];
  /** The total size of the distinct blobs that are reachable from any name. */
  readonly totalBytes: number;
}

/** Returns the chunks and the manifest of a chunked blob, and undefined for any other blob. */
export type FindChunks = (blob: BlobHash) => Referrer | undefined;

export interface ReferrersOptions extends Within {
  readonly countMax: number;
  readonly signal: AbortSignal;
}

export interface UsageMeterDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly store: Pick<BlobStore, 'stat'>;
  readonly kinds: readonly RootKind[];
  /** Called once for each pass. */
  readonly chunked?: (() => Promise<FindChunks>) | undefined;
}

export class UsageMeter {
  readonly #lock = new Semaphore(1);

  constructor(private readonly deps: UsageMeterDeps) {}

  /** Missing blobs count as zero bytes. Fails with `canceled` if the signal aborts. */
  measure(signal?: AbortSignal, { within }: Within = {}): Promise<Usage> {
    return this.#lock.run(async () => {
      const tally = new UsageTally(this.deps.store, await this.deps.chunked?.(), signal);
      for await (const { root, first } of this.#roots(within)) {
        if (first !== undefined) tally.beginName(first);
        await root.mark(tally.marks);
        await tally.settle();
      }
      return tally.read();
    });
  }

  /** Identifies the roots of names that reach the blob, by walking them all. */
  referrers(blob: BlobHash, { within, countMax, signal }: ReferrersOptions): Promise<RootLabel[]> {
    return this.#lock.run(async () => {
      const labels: RootLabel[] = [];
      let isReached = false;
      const onMark = (marked: BlobHash) => {
        throwIfCanceled(signal);
        isReached ||= hashesEqual(marked, blob);
      };
      let marks = new CallbackMarks(onMark);
      for await (const { root } of this.#roots(within)) {
        await root.mark(marks);
        if (!isReached) continue;
        if (labels.push(await root.label(blob)) === countMax) break;
        // The next root may reach the blob through a node that this one has entered.
        marks = new CallbackMarks(onMark);
        isReached = false;
      }
      return labels;
    });
  }

  /** `first` is set for the first root of each name. Numbered files are in no namespace. */
  async *#roots(within: Within['within']) {
    const { kv, kinds } = this.deps;
    for (const kind of kinds) {
      if (kind.holder === undefined) continue;
      let latest: string | undefined;
      let isIncluded = false;
      for await (const items of rootRows(kv, kind.prefix)) {
        for (const item of items) {
          const holder = kind.holder(item);
          const first = holder.id === latest ? undefined : { kind: holder.kind, name: await holder.name() };
          latest = holder.id;
          if (first) isIncluded = within === undefined || (first.kind !== 'blocks' && isWithin(within, first.name));
          if (!isIncluded) continue;
          yield { root: kind.root(item), first };
          const others = holder.otherRoots?.(kv);
          if (others !== undefined) yield { root: others, first: undefined };
        }
      }
    }
  }
}

class UsageTally {
  /** For each blob, twice the index of the last name that reached it, plus 1 if another name reached it too. */
  readonly #reached = new HashNumbers();
  readonly #names: { kind: Holder['kind']; name: string; bytes: number; aloneBytes: number }[] = [];
  #totalBytes = 0;
  /** Blobs whose size has to be looked up. These are tree nodes and the pieces of a stream, so there are few. */
  #unsized: BlobHash[] = [];
  /** Chunked blobs whose chunks are not yet counted. */
  readonly #chunked: Referrer[] = [];
  marks = new CallbackMarks(() => {});

  constructor(
    private readonly store: Pick<BlobStore, 'stat'>,
    private readonly findChunks: FindChunks | undefined,
    private readonly signal: AbortSignal | undefined,
  ) {}

  beginName(name: Pick<NameUsage, 'kind' | 'name'>): void {
    this.#names.push({ ...name, bytes: 0, aloneBytes: 0 });
    this.marks = new CallbackMarks((blob, size) => {
      throwIfCanceled(this.signal);
      const chunks = this.findChunks?.(blob);
      if (chunks !== undefined) this.#chunked.push(chunks);
      else if (size !== undefined) this.#count(blob, size);
      // A copy, because the hash may be a view of a whole node.
      else this.#unsized.push(blob.slice() as BlobHash);
    });
  }

  async settle(): Promise<void> {
    for (let next = this.#chunked.pop(); next !== undefined; next = this.#chunked.pop()) await next.mark(this.marks);
    const blobs = this.#unsized;
    this.#unsized = [];
    for (let at = 0; at < blobs.length; at += callLimits.lookupSliceCountMax) {
      const slice = blobs.slice(at, at + callLimits.lookupSliceCountMax);
      const stats = await this.store.stat(slice);
      for (const [i, blob] of slice.entries()) this.#count(blob, stats[i]?.size ?? 0);
    }
  }

  #count(blob: BlobHash, size: number): void {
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
