// The token that the Transport service requires, and the number of concurrent transfers that suits the server best. A
// token belongs to the first session that presents it, and expires if no session does so in time. So each session asks
// for one, and a token that was not presented soon enough is replaced. The address in the answer is not followed: a
// client stays with the one it was given, which is known to reach the server through whatever lies between.

import type { Clock } from '../base/clock.js';
import { limits } from '../base/limits.js';
import type { Call } from './transport/blob-connection.js';
import { toCairnError } from './transport/error-codes.js';
import { decodeTransportDetails, encodeBytes } from './transport/message.js';

/** Only gRPC, by its number in `zako.v1.net.Protocol`. */
const supportedProtocols = Uint8Array.of(0);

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

  /** The headers that a call of the Transport service on this session needs, beside an account's credentials. */
  async headersFor(session: object): Promise<Readonly<Record<string, string>>> {
    for (;;) {
      const asked = this.#get();
      const lease = await asked;
      const age = this.clock.monotonic() - lease.grantedAt;
      if (lease.session === session || (lease.session === undefined && age <= limits.clientTokenMillisecondsMax)) {
        lease.session = session;
        return { 'x-cairn-transport-token': lease.token };
      }
      if (this.#lease === asked) this.#lease = undefined;
    }
  }

  /** Concurrent callers share one question. */
  #get(): Promise<Lease> {
    this.#lease ??= this.#ask().catch((error: unknown) => {
      this.#lease = undefined;
      throw toCairnError(error);
    });
    return this.#lease;
  }

  async #ask(): Promise<Lease> {
    const method = '/zako.v1.cas.ContentAddressableStorage/GetTransportDetails';
    const details = decodeTransportDetails(await this.call(method, encodeBytes(supportedProtocols)));
    return {
      token: details.authToken,
      concurrency: Math.min(Math.max(1, details.recommendedConcurrency), limits.clientTransfersCountMax),
      grantedAt: this.clock.monotonic(),
      session: undefined,
    };
  }
}
