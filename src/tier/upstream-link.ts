// The connections to one address of the upstream. Closing the link ends all its calls immediately.

import { type Clock, nextTurn, sleep } from '../base/clock.js';
import { CairnError, errorCode } from '../base/errors.js';
import { tierLimits } from '../base/limits/tier.js';
import { CairnClient } from '../client/cairn-client.js';
import { transportOver } from '../client/grpc/connect-transport.js';
import { type ClientTransport, openNodeTransport, transfersOver } from '../client/node-transport.js';
import { PendingCalls } from '../client/pending-calls.js';
import { EntryClient } from '../client/services/entry-client.js';
import { RemoteStorageClient } from '../client/services/remote-storage-client.js';
import { TierClient } from '../client/services/tier-client.js';
import type { Credentials } from '../client/transport/connect-options.js';

/** Periods of `upstreamSilenceMillisecondsMax` that a probe may wait behind other data, on a saturated link. */
const upstreamProbePeriodsCountMax = 5;

export class UpstreamLink {
  readonly blobs: CairnClient;
  readonly tier: TierClient;
  readonly entries: EntryClient;
  readonly storage: RemoteStorageClient;
  /** Its calls grant no leases. */
  readonly backgroundStorage: RemoteStorageClient;
  /** A download never restarts to change its compression, because the bytes in flight would cross the link twice. */
  readonly transfers: Pick<ClientTransport, 'read' | 'readSlice' | 'upload'>;
  /** What the last probe found. */
  hasValueCalls = false;
  readonly #background: ClientTransport;
  readonly #pending = new PendingCalls();

  /** Connects on the first call. */
  constructor(
    readonly url: string,
    credentials: Credentials,
    private readonly clock: Clock,
  ) {
    // `Upstream` retries, after it has checked that the server still responds.
    const transport = openNodeTransport(
      url,
      { ...credentials, retryCount: 0, delta: false, retiresWhenFull: true },
      clock,
    );
    this.blobs = new CairnClient(transport);
    this.tier = new TierClient(transportOver(transport));
    this.entries = new EntryClient(transport.call);
    this.storage = new RemoteStorageClient(transportOver(transport));
    this.#background = openNodeTransport(url, { ...credentials, retryCount: 0, background: true }, clock);
    this.backgroundStorage = new RemoteStorageClient(transportOver(this.#background));
    this.transfers = transfersOver(async (call) => ({ ...(await transport.open(call)), isOutdated: () => false }));
  }

  /** Resolves to undefined if the server runs 0.3. Behind a load balancer, that can differ from call to call. */
  async tryValueCall<T>(call: (tier: TierClient) => Promise<T>): Promise<T | undefined> {
    try {
      return this.hasValueCalls ? await call(this.tier) : undefined;
    } catch (error) {
      if (errorCode(error) !== 'unimplemented') throw error;
      return undefined;
    }
  }

  /** Rejects with `canceled` as soon as the link closes. */
  run<T>(work: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#pending.run(signal, work);
  }

  /** Throws `timeout` if the server falls silent. Other data on the link counts as a sign of life, for a while. */
  async probe<T>(work: () => Promise<T>): Promise<T> {
    const settled = new AbortController();
    const watch = async () => {
      for (let period = 0; period < upstreamProbePeriodsCountMax; period++) {
        const { receivedBytes } = this.blobs.traffic();
        await sleep(this.clock, tierLimits.upstreamSilenceMillisecondsMax, settled.signal);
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
    this.#background.close();
  }
}
