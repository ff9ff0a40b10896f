// Sums the keys and the distinct blobs of each namespace, which may arrive in any order.

import { type BlobHash, toHash } from '../../base/digest.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { HashNumbers, HashSet } from '../../store/gc/hash-set.js';

/** Stands for the namespaces beyond a limit. No gateway uses it, because their namespaces contain a slash. */
export const otherNamespaces = 'others';

export interface NamespaceUsage {
  readonly namespace: string;
  /** The keys whose values exist. */
  readonly keys: number;
  /** The total size of the distinct values, and of the existing outputs that they name. */
  readonly bytes: number;
  /** The share of `bytes` that no other namespace has. */
  readonly aloneBytes: number;
}

export interface NamespacesUsage {
  /** Largest first. */
  readonly namespaces: readonly NamespaceUsage[];
  /** The total size of the distinct blobs of all namespaces. */
  readonly totalBytes: number;
}

type Row = { -readonly [Field in keyof NamespaceUsage]: NamespaceUsage[Field] };

export class NamespaceTally {
  readonly #rows: Row[] = [];
  readonly #indexes = new Map<string, number>();
  /** For each blob, twice the index of its first namespace, plus 1 if another one has it too. */
  readonly #first = new HashNumbers();
  /** The blobs of their further namespaces, each hash mixed with the namespace's index. */
  readonly #further = new HashSet();
  #totalBytes = 0;

  addKey(namespace: string): void {
    this.#rows[this.#indexOf(namespace)]!.keys++;
  }

  addBlob(namespace: string, blob: BlobHash, size: number): void {
    const index = this.#indexOf(namespace);
    const row = this.#rows[index]!;
    const first = this.#first.get(blob);
    if (first === undefined) {
      this.#first.set(blob, 2 * index);
      row.aloneBytes += size;
      this.#totalBytes += size;
    } else {
      const pair = toHash(blob.map((byte, at) => byte ^ (at < 4 ? index >>> (8 * at) : 0)));
      if (first >>> 1 === index || this.#further.has(pair)) return;
      this.#further.add(pair);
      if (first % 2 === 0) this.#rows[first >>> 1]!.aloneBytes -= size;
      this.#first.set(blob, first | 1);
    }
    row.bytes += size;
  }

  hasBlob(blob: BlobHash): boolean {
    return this.#first.get(blob) !== undefined;
  }

  #indexOf(given: string): number {
    const isNamed = this.#indexes.has(given) || this.#rows.length < gatewayLimits.namespacesMeasuredCountMax;
    const namespace = isNamed ? given : otherNamespaces;
    let index = this.#indexes.get(namespace);
    if (index === undefined) {
      index = this.#rows.push({ namespace, keys: 0, bytes: 0, aloneBytes: 0 }) - 1;
      this.#indexes.set(namespace, index);
    }
    return index;
  }

  read(): NamespacesUsage {
    const namespaces = [...this.#rows].sort((a, b) => b.bytes - a.bytes || (a.namespace < b.namespace ? -1 : 1));
    return { namespaces, totalBytes: this.#totalBytes };
  }
}
