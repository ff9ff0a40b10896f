// The client for Node.

import { type Clock, systemClock } from '../base/clock.js';
import { type LocalFile, openLocalBase } from '../base/node/local-base.js';
import { type Random, systemRandom } from '../base/random.js';
import { hashEngine } from '../lib/blake3/hasher.js';
import type { KvStore } from '../meta/kv.js';
import type { HashInput } from './arguments.js';
import type { LocatedStat } from './blob-client.js';
import { resumed, verifiedWhole } from './blobs/download.js';
import { ManagingClient } from './managing-client.js';
import type { ClientTransport } from './node-transport.js';
import type { BlockClient } from './services/block-client.js';
import type { EventClient } from './services/event-client.js';
import type { StreamClient } from './services/stream-client.js';
import type { Traffic } from './transport/connect-options.js';
import type { ReuseOptions } from './transport/delta-calls.js';
import type { CallOptions, ReadOptions } from './transport/read-options.js';

export interface GetOptions extends ReadOptions, ReuseOptions {
  /**
   * A local file that resembles the blob, such as an earlier version. Only the chunks that it lacks are fetched. It is
   * ignored for a range, with `verify`, and if it cannot be read.
   */
  readonly like?: LocalFile | undefined;
}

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

  override get(blob: HashInput, options: GetOptions = {}): AsyncGenerator<Uint8Array> {
    const { like, verify } = options;
    const usesDelta = like !== undefined && !verify && this.#connection.deltas?.isEnabled;
    return usesDelta ? this.#getLike(blob, like, options) : super.get(blob, options);
  }

  override bytes(blob: HashInput, options?: GetOptions): Promise<Uint8Array> {
    return super.bytes(blob, options);
  }

  async *#getLike(blob: HashInput, like: LocalFile, options: GetOptions): AsyncGenerator<Uint8Array> {
    const { digest, range } = await this.resolve(blob, options);
    const { hash, size } = digest;
    const base = range.end - range.start === size ? await openLocalBase(like, size) : undefined;
    if (base === undefined) return yield* super.get(digest, options);
    const { signal, release } = this.pending.link(options.signal);
    try {
      const { read, deltas } = this.#connection;
      const pieces = (await deltas!.client()).download({
        ...{ content: { kind: 'blob', hash }, size, base, signal, onReused: options.onReused },
        rest: (start) => resumed(read, digest, { start, end: size }, signal),
      });
      yield* verifiedWhole(pieces, hashEngine, digest);
    } finally {
      release();
      await base.close();
    }
  }

  /** Like `stat`, but also returns each blob's path on the server's disk. */
  locate(hashes: readonly HashInput[], { signal }: CallOptions = {}): Promise<(LocatedStat | undefined)[]> {
    return this.statAll(hashes, true, { signal });
  }

  /**
   * Returns the server's metadata store, valid until this client is closed. Requires the admin role. With
   * `withAccounts`, `range` also returns accounts, including their password hashes.
   */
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

  /** Returns the client for numbered files, which consist of blocks. */
  async blocks(): Promise<BlockClient> {
    const { BlockClient } = await import('./services/block-client.js');
    return new BlockClient(await this.generated());
  }

  /** Returns the client for live streams. */
  async streams(): Promise<StreamClient> {
    const { StreamClient } = await import('./services/stream-client.js');
    return new StreamClient(await this.#reconnecting());
  }

  /** Returns the client for server and cluster events. */
  async events(): Promise<EventClient> {
    const { EventClient } = await import('./services/event-client.js');
    return new EventClient(await this.#reconnecting());
  }

  async #reconnecting() {
    return { transport: await this.generated(), clock: this.#clock, random: this.#random, pending: this.pending };
  }

  /** Returns the bytes that this client has sent and received so far, as they went over the wire. */
  traffic(): Traffic {
    return this.#connection.traffic();
  }

  /** Returns the number of concurrent transfers that the server recommends. */
  recommendedConcurrency(): Promise<number> {
    return this.#connection.concurrency();
  }
}
