// Bounds the requests in flight whose callers have no valid credentials, on a server with accounts: requests for what is public, and
// refused ones. Each thread has its own set, limited in total and by address.
//
// A new request is always taken, and evicts the oldest request of the address that has the most. A refusal would let a few callers who
// hold their requests open shut out every health check and login.

import { limits } from '../../base/limits.js';
import type { NodeRequest, NodeResponse } from '../common/request-listener.js';
import { addressKey } from './connection.js';

/**
 * The main thread sets this response header for a worker, which removes it. The worker then counts the request too, since it may hold
 * the end of the response long after the main thread has sent it.
 */
export const anonymousHeader = 'cairn-anonymous';

/** Call it before the head of the response is sent. */
export function markAnonymous({ socket }: NodeRequest, response: NodeResponse): void {
  if ('isTunnel' in socket && !response.headersSent) response.setHeader(anonymousHeader, '1');
}

interface Entry {
  readonly evict: () => void;
}

export class AnonymousRequests {
  readonly #countMax: number;
  readonly #byAddressCountMax: number;
  /** The requests of each address, the oldest first. No set is empty. */
  readonly #byAddress = new Map<string, Set<Entry>>();
  #count = 0;

  constructor(
    countMax: number = limits.anonymousRequestsCountMax,
    byAddressCountMax: number = limits.anonymousRequestsByAddressCountMax,
  ) {
    this.#countMax = countMax;
    this.#byAddressCountMax = byAddressCountMax;
  }

  /** Counts a request until the returned function is called, or until `evict` is, which must end the request. */
  enter(address: string, evict: () => void): () => void {
    const key = addressKey(address);
    if ((this.#byAddress.get(key)?.size ?? 0) >= this.#byAddressCountMax) this.#evictOldest(key);
    else if (this.#count >= this.#countMax) this.#evictOldest(this.#busiest());
    const entry = { evict };
    this.#byAddress.set(key, (this.#byAddress.get(key) ?? new Set<Entry>()).add(entry));
    this.#count++;
    return () => this.#remove(key, entry);
  }

  /** Counts a request until its response is closed, and breaks the response off if the request is evicted. */
  enterUntilClosed(address: string, response: NodeResponse): () => void {
    if (response.destroyed) return () => {};
    const leave = this.enter(address, () => response.destroy());
    response.once('close', leave);
    return leave;
  }

  #busiest(): string {
    let busiest = { key: '', size: 0 };
    for (const [key, { size }] of this.#byAddress) if (size > busiest.size) busiest = { key, size };
    return busiest.key;
  }

  #evictOldest(key: string): void {
    const [oldest] = this.#byAddress.get(key)!;
    this.#remove(key, oldest!);
    oldest!.evict();
  }

  #remove(key: string, entry: Entry): void {
    const entries = this.#byAddress.get(key);
    if (!entries?.delete(entry)) return;
    this.#count--;
    if (entries.size === 0) this.#byAddress.delete(key);
  }
}
