// The blobs of a cache on several nodes. When clients read one, wherever they do, the nodes that keep it are told, since they let go of
// what was used least lately. They hear of it a little later, and of many blobs at a time: nobody was promised anything.

import type { BlobHandle, BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import { limits } from '../../base/limits.js';

export class ReadReportingStore extends ForwardingStore {
  readonly #clock: Pick<Clock, 'after'>;
  /** By `hashKey`. */
  #used = new Map<string, BlobHash>();
  #cancel: (() => void) | undefined;

  constructor(store: BlobStore, clock: Pick<Clock, 'after'>) {
    super(store);
    this.#clock = clock;
  }

  override open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#note(hash);
    return super.open(hash);
  }

  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#note(hash);
    return super.readNow(hash, target);
  }

  #note(hash: BlobHash): void {
    // What is left out when there are too many is likely to be read again.
    if (this.#used.size < limits.readReportCountMax) this.#used.set(hashKey(hash), hash);
    this.#cancel ??= this.#clock.after(limits.readReportMilliseconds, () => this.#tell());
  }

  #tell(): void {
    const used = [...this.#used.values()];
    this.#used = new Map();
    this.#cancel = undefined;
    // A blob that somebody relies on stays for a while. Nodes that do not answer go by what they know.
    super.stat(used, { intent: 'keep' }).catch(() => {});
  }

  override close(): Promise<void> {
    this.#cancel?.();
    return super.close();
  }
}
