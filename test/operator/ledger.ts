// The operator test's model of the store: for each item, whether it must exist, must be gone, or may be either.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Endpoint } from './endpoint.js';
import type { PublicInterface } from './interfaces.js';

export interface Item {
  readonly via: PublicInterface;
  readonly handle: string;
  readonly bytes: Uint8Array;
  /** An alias does not prevent its bytes from being deleted by digest. */
  readonly isAlias: boolean;
  /** `either` after a request without a definite response, and for what a cache may have evicted. */
  state: 'present' | 'deleted' | 'either';
}

export interface Tolerance {
  /** The failure hides data until the operator acts, so a read may fail or find nothing. Wrong bytes are never allowed. */
  readonly hidesData?: boolean;
  /** The server's gateways; all by default. */
  readonly gateways?: readonly string[] | undefined;
}

/** How long a read may keep failing, as during an election. */
const readMillisecondsMax = 60_000;

export class Ledger {
  /** By handle. */
  readonly #items = new Map<string, Item>();

  get items(): Item[] {
    return [...this.#items.values()];
  }

  copy(): Ledger {
    const copy = new Ledger();
    for (const item of this.items) copy.record({ ...item });
    return copy;
  }

  record(item: Item): void {
    this.#items.set(item.handle, item);
  }

  forget({ handle }: Item): void {
    this.#items.delete(handle);
  }

  /** Call this before any write: even a failed one may store these bytes again. */
  willStore(bytes: Uint8Array): void {
    for (const item of this.items) {
      if (item.via.isByContent && item.state === 'deleted' && item.bytes === bytes) item.state = 'either';
    }
  }

  /** The blob itself was deleted, and with it every alias of its bytes. */
  blobDeleted(bytes: Uint8Array): void {
    for (const item of this.items) {
      if (item.isAlias && item.state === 'present' && item.bytes === bytes) item.state = 'either';
    }
  }

  allowEviction(): void {
    for (const item of this.items) if (item.via.isEvictable && item.state === 'present') item.state = 'either';
  }

  /** Reads every item through a server that `pick` chooses. */
  async verify(pick: () => Endpoint, { hidesData = false, gateways }: Tolerance = {}): Promise<void> {
    const waiting = this.items.filter(
      ({ via }) => via.gateway === undefined || (gateways?.includes(via.gateway) ?? true),
    );
    const checks = waiting.map((item) => ({ item, server: pick() }));
    const work = async () => {
      for (let check = checks.pop(); check !== undefined; check = checks.pop()) {
        await verifyItem(check.item, check.server, hidesData);
      }
    };
    await Promise.all([work(), work(), work()]);
  }
}

async function verifyItem({ via, handle, bytes, state }: Item, server: Endpoint, hidesData: boolean): Promise<void> {
  const what = `the ${via.name} ${handle} of ${bytes.length} bytes, read through ${server.url},`;
  const deadline = performance.now() + readMillisecondsMax;
  let found: Uint8Array | undefined;
  for (;;) {
    try {
      found = await via.read(server, handle);
      break;
    } catch (cause) {
      if (hidesData) return;
      if (performance.now() > deadline) throw new Error(`${what} keeps failing`, { cause });
      await sleep(250);
    }
  }
  if (found !== undefined && Buffer.compare(found, bytes) !== 0) throw new Error(`${what} has wrong bytes`);
  if (found === undefined && state === 'present' && !hidesData) throw new Error(`${what} was acknowledged and is lost`);
  if (found !== undefined && state === 'deleted') throw new Error(`${what} was deleted and is back`);
}
