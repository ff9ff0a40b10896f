// The connections to one address of the upstream. Closing the link ends all its calls immediately. Content has
// connections of its own, so that probes and presence checks never wait behind it.

import { type Clock, nextTurn, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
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
/** On a busy link, a batch waits for the others. The probes notice a server that is silent. */
const batchSilenceMillisecondsMax = 300_000;

export class UpstreamLink {
  readonly blobs: CairnClient;
  /** For batches of content. */
  readonly batches: CairnClient;
  readonly tier: TierClient;
  readonly entries: EntryClient;
  readonly storage: RemoteStorageClient;
  /** Its calls grant no leases. */
  readonly backgroundStorage: RemoteStorageClient;
  readonly transfers: Pick<ClientTransport, 'read' | 'readSlice' | 'upload'>;
  readonly #content: ClientTransport;
  readonly #background: ClientTransport;
  readonly #pending = new PendingCalls();

  /** Connects on the first call. */
  constructor(
    readonly url: string,
    credentials: Credentials,
    private readonly clock: Clock,
  ) {
    // `Upstream` retries, after it has checked that the server still responds.
    const options = { ...credentials, retryCount: 0, delta: false, retiresWhenFull: true, finishesResponses: true };
    const lookups = openNodeTransport(url, options, clock);
    const content = openNodeTransport(url, { ...options, timeoutMilliseconds: batchSilenceMillisecondsMax }, clock);
    this.#content = content;
    this.blobs = new CairnClient(lookups);
    this.batches = new CairnClient(content);
    const call: ClientTransport['call'] = (method, ...rest) =>
      (method.endsWith('/WriteValues') ? content : lookups).call(method, ...rest);
    this.tier = new TierClient(transportOver({ call, open: content.open }));
    this.entries = new EntryClient(lookups.call);
    this.storage = new RemoteStorageClient(transportOver(content));
    this.#background = openNodeTransport(url, { ...credentials, retryCount: 0, background: true }, clock);
    this.backgroundStorage = new RemoteStorageClient(transportOver(this.#background));
    this.transfers = transfersOver(content.open);
  }

  /** Grows while content moves in either direction. */
  get movedBytes(): number {
    const { sentBytes, receivedBytes } = this.#content.traffic();
    return sentBytes + receivedBytes;
  }

  /** Grows while the server sends anything, also if it only grants an upload more window. */
  get #heardBytes(): number {
    return (
      this.blobs.traffic().receivedBytes + this.#content.traffic().receivedBytes + this.#content.socketBytesRead!()
    );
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
        const heardBytes = this.#heardBytes;
        await sleep(this.clock, tierLimits.upstreamSilenceMillisecondsMax, settled.signal);
        // If this thread was blocked, the response may be waiting in the socket.
        await new Promise<void>((resolve) => nextTurn(resolve));
        if (settled.signal.aborted || this.#heardBytes <= heardBytes) break;
      }
      throw new CairnError('timeout', `${this.url} is not responding`);
    };
    return Promise.race([this.run(work), watch()]).finally(() => settled.abort());
  }

  close(): void {
    this.#pending.close();
    this.blobs.close();
    this.batches.close();
    this.#background.close();
  }
}
