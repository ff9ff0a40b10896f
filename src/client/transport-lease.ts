// Obtains the token that the Transport service requires, and the recommended concurrency. A token is bound to the first
// session that presents it, and expires if none does in time. So each session requests its own, and stale unused tokens
// are replaced. The address in the response is ignored: the configured one is known to work through any proxy.

import type { Clock } from '../base/clock.js';
import { clientLimits } from '../base/limits/client.js';
import type { Call } from './transport/blob-connection.js';
import { toCairnError } from './transport/error-codes.js';
import { decodeTransportDetails, encodeBytes } from './transport/message.js';

/** Only gRPC, by its number in `zako.v1.net.Protocol`. */
const supportedProtocols = Uint8Array.of(0);
/** The client discards an unused transport token at this age, because the server will soon expire it. */
const clientTokenMillisecondsMax = 30_000;

interface Lease {
  readonly token: string;
  readonly concurrency: number;
  readonly grantedAt: number;
  /** The first session that presented the token. */
  session: object | undefined;
}

export class TransportLease {
  #lease: Promise<Lease> | undefined;

  constructor(
    private readonly call: Call,
    private readonly clock: Clock,
  ) {}

  /** From 1 to `clientTransfersCountMax`. */
  async concurrency(): Promise<number> {
    return (await this.#get()).concurrency;
  }

  /** Returns the headers that a Transport call on this session needs in addition to the account's credentials. */
  async headersFor(session: object): Promise<Readonly<Record<string, string>>> {
    for (;;) {
      const pending = this.#get();
      const lease = await pending;
      const age = this.clock.monotonic() - lease.grantedAt;
      if (lease.session === session || (lease.session === undefined && age <= clientTokenMillisecondsMax)) {
        lease.session = session;
        return { 'x-cairn-transport-token': lease.token };
      }
      if (this.#lease === pending) this.#lease = undefined;
    }
  }

  /** Concurrent callers share one request. */
  #get(): Promise<Lease> {
    this.#lease ??= this.#request().catch((error: unknown) => {
      this.#lease = undefined;
      throw toCairnError(error);
    });
    return this.#lease;
  }

  async #request(): Promise<Lease> {
    const method = '/zako.v1.cas.ContentAddressableStorage/GetTransportDetails';
    const details = decodeTransportDetails(await this.call(method, encodeBytes(supportedProtocols)));
    return {
      token: details.authToken,
      concurrency: Math.min(Math.max(1, details.recommendedConcurrency), clientLimits.clientTransfersCountMax),
      grantedAt: this.clock.monotonic(),
      session: undefined,
    };
  }
}
