// The connections to one address of the upstream. Closing the link ends all its calls immediately.

import { type Clock, nextTurn, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { CairnClient } from '../client/cairn-client.js';
import { transportOver } from '../client/grpc/connect-transport.js';
import { openNodeTransport } from '../client/node-transport.js';
import { PendingCalls } from '../client/pending-calls.js';
import { TierClient } from '../client/services/tier-client.js';
import type { Credentials } from '../client/transport/connect-options.js';

export class UpstreamLink {
  readonly blobs: CairnClient;
  readonly tier: TierClient;
  readonly #pending = new PendingCalls();

  /** Connects on the first call. */
  constructor(
    readonly url: string,
    credentials: Credentials,
    private readonly clock: Clock,
  ) {
    // `Upstream` retries, after it has checked that the server still responds.
    const transport = openNodeTransport(url, { ...credentials, retryCount: 0, delta: false }, clock);
    this.blobs = new CairnClient(transport);
    this.tier = new TierClient(transportOver(transport));
  }

  /** Rejects with `canceled` as soon as the link closes. */
  run<T>(work: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#pending.run(signal, work);
  }

  /** Throws `timeout` if the server falls silent. Other data on the link counts as a sign of life, for a while. */
  async probe<T>(work: () => Promise<T>): Promise<T> {
    const settled = new AbortController();
    const watch = async () => {
      for (let period = 0; period < limits.upstreamProbePeriodsCountMax; period++) {
        const { receivedBytes } = this.blobs.traffic();
        await sleep(this.clock, limits.upstreamSilenceMillisecondsMax, settled.signal);
        // If this thread was blocked, the response may be waiting in the socket.
        await new Promise<void>((resolve) => nextTurn(resolve));
        if (settled.signal.aborted || this.blobs.traffic().receivedBytes === receivedBytes) break;
      }
      throw new CairnError('timeout', `${this.url} is not responding`);
    };
    return Promise.race([this.run(work), watch()]).finally(() => settled.abort());
  }

  close(): void {
    this.#pending.close();
    this.blobs.close();
  }
}
