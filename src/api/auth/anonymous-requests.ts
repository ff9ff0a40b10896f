// Bounds the in-flight requests that a server with accounts has not admitted to any data: rejected ones, and those that
// need no permission, such as probes and logins. Reads of public namespaces and uses of links are not among them. The
// limits are per thread, both in total and per address. At a limit, a new request evicts the oldest one of the busiest
// address. Rejecting it instead would let a few clients that hold requests open block all health checks and logins.

import type { NodeRequest, NodeResponse } from '../common/request-listener.js';
import { addressKey } from './connection.js';

/** Requests in flight that are rejected or need no permission, per thread: in total, and per client address. */
const anonymousRequestsCountMax = 1024;
export const anonymousRequestsByAddressCountMax = 256;

/**
 * A response header from the main thread to a worker, which strips it. It makes the worker count the request too, since
 * the worker may still hold the response long after the main thread has sent it.
 */
export const anonymousHeader = 'cairn-anonymous';

/** Call before the response headers are sent. */
export function markAnonymous({ socket }: NodeRequest, response: NodeResponse): void {
  if ('isForwarded' in socket && !response.headersSent) response.setHeader(anonymousHeader, '1');
}

interface Entry {
  readonly evict: () => void;
}

export class AnonymousRequests {
  /** Each address's requests, oldest first. No set is empty. */
  readonly #byAddress = new Map<string, Set<Entry>>();
  #count = 0;

  constructor(
    private readonly countMax: number = anonymousRequestsCountMax,
    private readonly byAddressCountMax: number = anonymousRequestsByAddressCountMax,
  ) {}

  /** Counts a request until the returned function is called or it is evicted. `evict` must end the request. */
  enter(address: string, evict: () => void): () => void {
    const key = addressKey(address);
    if ((this.#byAddress.get(key)?.size ?? 0) >= this.byAddressCountMax) this.#evictOldest(key);
    else if (this.#count >= this.countMax) this.#evictOldest(this.#busiest());
    const entry = { evict };
    this.#byAddress.set(key, (this.#byAddress.get(key) ?? new Set<Entry>()).add(entry));
    this.#count++;
    return () => this.#remove(key, entry);
  }

  /** Counts a request until its response closes. Eviction destroys the response. */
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
