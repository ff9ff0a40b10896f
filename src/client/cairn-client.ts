// The client for Node.

import { type Clock, systemClock } from '../base/clock.js';
import { type Random, systemRandom } from '../base/random.js';
import { hashEngine } from '../lib/blake3/hasher.js';
import type { KvStore } from '../meta/kv.js';
import type { HashInput } from './arguments.js';
import type { CallOptions, LocatedStat } from './blob-client.js';
import { ManagingClient } from './managing-client.js';
import type { ClientTransport } from './node-transport.js';
import type { BlockClient } from './services/block-client.js';
import type { EventClient } from './services/event-client.js';
import type { StreamClient } from './services/stream-client.js';

export class CairnClient extends ManagingClient {
  readonly #connection: ClientTransport;
  readonly #clock: Clock;
  readonly #random: Random;

  constructor(connection: ClientTransport, clock: Clock = systemClock, random: Random = systemRandom) {
    super({ connection, hashEngine });
    this.#connection = connection;
    this.#clock = clock;
    this.#random = random;
  }

  /** Like `stat`, with the place of each blob's bytes on the disk. */
  locate(hashes: readonly HashInput[], { signal }: CallOptions = {}): Promise<(LocatedStat | undefined)[]> {
    return this.statAll(hashes, true, { signal });
  }

  /** The server's metadata, for admins. It can be used until this client is closed. `withAccounts`: see `RemoteKvParts`. */
  async metadata({ withAccounts }: { readonly withAccounts?: boolean } = {}): Promise<KvStore> {
    const { RemoteKv } = await import('./services/remote-kv.js');
    return new RemoteKv({
      transport: await this.generated(),
      call: this.#connection.call,
      clock: this.#clock,
      random: this.#random,
      pending: this.pending,
      withAccounts,
    });
  }

  /** Files of numbered blocks. */
  async blocks(): Promise<BlockClient> {
    const { BlockClient } = await import('./services/block-client.js');
    return new BlockClient(await this.generated());
  }

  /** Live streams. */
  async streams(): Promise<StreamClient> {
    const { StreamClient } = await import('./services/stream-client.js');
    return new StreamClient(await this.#reconnecting());
  }

  /** What happens on the server, or in its cluster. */
  async events(): Promise<EventClient> {
    const { EventClient } = await import('./services/event-client.js');
    return new EventClient(await this.#reconnecting());
  }

  async #reconnecting() {
    return { transport: await this.generated(), clock: this.#clock, random: this.#random, pending: this.pending };
  }

  /** The number of concurrent transfers that suits this server best. */
  recommendedConcurrency(): Promise<number> {
    return this.#connection.concurrency();
  }
}
