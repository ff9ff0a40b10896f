// GC workload for a simulation. Clients store collectable blobs, hold them and then pin them, while others remove pins,
// collect garbage and attempt explicit deletes. Invariant: pinned and standalone blobs are always readable.

import { type Clock, sleep } from '../../../src/base/clock.js';
import { type BlobHash, type Digest, hashHex } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { clusterLimits } from '../../../src/base/limits/cluster.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ClusterListOptions } from '../../../src/store/replicated/read/list-partitions.js';
import type { SeededRandom } from './random.js';
import { lossCodes, type SimulatedNode } from './simulated-cluster.js';

/** The simulated cluster or bucket. */
export interface NamedBlobs {
  readonly clock: Pick<Clock, 'after'>;
  readonly isOver: boolean;
  /** Whether explicit deletes are safe against a concurrent pin of the same blob. */
  readonly agreesOnOrders?: boolean;
  /** Whether any node has the blob as a standalone blob, even from an unacknowledged write. */
  isKeptAnywhere?(blob: BlobHash): Promise<boolean>;
  anyNode(): NamingNode;
}

export interface NamingNode extends Pick<SimulatedNode, 'retaining' | 'holds' | 'pins'> {
  /** Resolves when the process is killed, for simulations in which its calls then hang. */
  readonly killed?: Promise<void>;
}

interface Part {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}

export class SimulatedNames {
  readonly #cluster: NamedBlobs;
  readonly #random: SeededRandom;
  readonly #parts: readonly Part[];
  readonly #named = new Map<string, Part>();
  /** Blobs that were also stored as standalone blobs. */
  readonly #kept: Part[] = [];
  #lastName = 0;
  deletedCount = 0;
  /** How often a blob disappeared while a client held it. */
  brokenHoldsCount = 0;

  constructor(cluster: NamedBlobs, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#parts = Array.from({ length: 12 }, () => {
      const bytes = random.bytes(random.between(1, 500));
      return { bytes, digest: digestBlob(bytes) };
    });
  }

  async client(): Promise<void> {
    await this.#repeat(async (node) => {
      // Limit the pins, or every blob would be pinned and nothing collected.
      const isNaming = this.#named.size <= this.#random.below(8);
      await (isNaming ? this.#name(node) : this.#unname(node));
      if (this.#random.chance(0.02)) await this.#keep(node);
      if (this.#cluster.agreesOnOrders && this.#random.chance(0.2)) await this.#delete(node);
      await this.#read(node);
    });
  }

  async collector(): Promise<void> {
    await this.#repeat((node) => this.collect(node));
  }

  async collect({ retaining }: NamingNode): Promise<void> {
    const options: ClusterListOptions = { collectableOnly: true, everywhere: true, limit: 1000 };
    const parts = await retaining.list(options);
    this.deletedCount += (await retaining.sweep(parts.map(({ hash }) => hash))).length;
  }

  async #repeat(work: (node: NamingNode) => Promise<void>): Promise<void> {
    const { clock } = this.#cluster;
    while (!this.#cluster.isOver) {
      const node = this.#cluster.anyNode();
      const worked = work(node).catch((error: unknown) => {
        if (!lossCodes.includes(errorCode(error))) throw error;
      });
      await Promise.race([worked, node.killed ?? worked]);
      await sleep(clock, this.#random.between(0, 100));
    }
  }

  async #name({ retaining, holds, pins }: NamingNode): Promise<void> {
    const part = this.#random.pick(this.#parts);
    const { hash } = part.digest;
    const isThere = async () => (await retaining.stat([hash], { intent: 'hold' }))[0] !== undefined;
    const isHeld = this.#random.chance(0.7);
    const end = isHeld ? holds.begin() : () => {};
    try {
      if (!(await isThere())) await retaining.write(part.bytes, { expect: part.digest, collectable: true });
      await sleep(this.#cluster.clock, this.#random.between(0, 300));
      const name = `n${++this.#lastName}`;
      await pins.add({ name, blob: hash, kind: 'blob' }, async () => {
        if (await isThere()) return;
        // An explicit delete ignores holds.
        if (isHeld && !this.#orderable.includes(part)) this.brokenHoldsCount += 1;
        throw new CairnError('conflict', 'the blob is gone');
      });
      this.#named.set(name, part);
    } finally {
      end();
    }
  }

  async #unname({ pins }: NamingNode): Promise<void> {
    const name = this.#random.pick([...this.#named.keys()]);
    this.#named.delete(name);
    await pins.remove(name);
  }

  async #keep({ retaining }: NamingNode): Promise<void> {
    const part = this.#random.pick(this.#parts.slice(0, 4));
    await retaining.write(part.bytes, { expect: part.digest });
    this.#kept.push(part);
  }

  get #orderable(): readonly Part[] {
    return this.#parts.slice(8);
  }

  async #delete({ retaining }: NamingNode): Promise<void> {
    const { hash } = this.#random.pick(this.#orderable).digest;
    await retaining.delete([hash]).catch((error: unknown) => {
      // The blob is pinned.
      if (errorCode(error) !== 'failed_precondition') throw error;
    });
  }

  async #read({ retaining }: NamingNode): Promise<void> {
    for (const { digest } of this.#kept) {
      if (!(await isReadable(retaining, digest.hash))) throw new Error(`${hashHex(digest.hash)} was kept, and is gone`);
    }
    if (this.#named.size === 0) return;
    const [name, { digest }] = this.#random.pick([...this.#named]);
    const isFound = await isReadable(retaining, digest.hash);
    if (!isFound && this.#named.has(name)) throw new Error(`${hashHex(digest.hash)} has a name, and is gone`);
  }

  /** Checks that exactly the reachable and standalone blobs remain. */
  async check(): Promise<void> {
    // Blobs that a frozen node prepared for deletion cannot be collected until that delete expires.
    await sleep(this.#cluster.clock, clusterLimits.pendingDeleteMilliseconds);
    const node = this.#cluster.anyNode();
    await this.collect(node);
    const stored = [...this.#named.values(), ...this.#kept].map(({ digest }) => hashHex(digest.hash));
    for (const { digest } of this.#parts) {
      const hex = hashHex(digest.hash);
      // A pin may exist although its response was lost.
      const [kept] = await node.retaining.stat([digest.hash], { intent: 'keep' });
      const isKept = kept !== undefined || (await this.#cluster.isKeptAnywhere?.(digest.hash));
      const isNeeded = stored.includes(hex) || isKept || (await node.retaining.referrersOf(digest.hash)) !== undefined;
      const isFound = await isReadable(node.retaining, digest.hash);
      if (isFound !== isNeeded)
        throw new Error(`${hex} is ${isFound ? 'there' : 'gone'}, and ${isNeeded ? 'needed' : 'not'}`);
    }
  }
}

async function isReadable(store: NamingNode['retaining'], hash: BlobHash): Promise<boolean> {
  const handle = await store.open(hash);
  await handle?.close();
  return handle !== undefined;
}
