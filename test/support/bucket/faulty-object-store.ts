// Injects the object store faults that remain after a client's retries: calls are slow, or fail with or without taking
// effect, and abandoned or duplicate requests arrive late. Deterministic for a given random source and clock.

import { type Clock, sleep } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import type { ByteRange } from '../../../src/base/range.js';
import type {
  ObjectCallOptions,
  ObjectStore,
  ReadPart,
  StoredObject,
} from '../../../src/lib/object-store/object-store.js';
import type { SeededRandom } from '../simulation/random.js';

export interface ObjectFaults {
  /** The maximum latency of a normal call, and of a slow one. */
  readonly usualMilliseconds: number;
  readonly slowMilliseconds: number;
  /** The maximum delay of a late request. */
  readonly lateMilliseconds: number;
  /** Probabilities that a call is slow; fails without effect; takes effect but fails; fails and takes effect later. */
  readonly slow: number;
  readonly refused: number;
  readonly responseLost: number;
  readonly late: number;
  /** The probability that a mutation is applied a second time, later. */
  readonly repeated: number;
}

export interface FaultyObjectStoreDeps {
  readonly inner: ObjectStore;
  readonly random: SeededRandom;
  readonly clock: Pick<Clock, 'after'>;
  /** Read on every call, so that a test can change them. */
  readonly faults: ObjectFaults;
}

export class FaultyObjectStore implements ObjectStore {
  readonly #deps: FaultyObjectStoreDeps;

  constructor(deps: FaultyObjectStoreDeps) {
    this.#deps = deps;
  }

  put(name: string, pieces: readonly Uint8Array[], options?: ObjectCallOptions): Promise<void> {
    // Copy, since the caller may reuse its buffers while the request is in flight.
    const sent = pieces.map((piece) => new Uint8Array(piece));
    return this.#change(() => this.#deps.inner.put(name, sent), options);
  }

  async putLarge(name: string, sizeBytes: number, read: ReadPart, options?: ObjectCallOptions): Promise<void> {
    const sent: Uint8Array[] = [];
    for await (const piece of read(0, sizeBytes)) sent.push(new Uint8Array(piece));
    return this.#change(() => this.#deps.inner.put(name, sent), options);
  }

  async get(name: string, range?: ByteRange, options?: ObjectCallOptions): Promise<Uint8Array | undefined> {
    await this.#passTime();
    this.#mayRefuse();
    const bytes = await this.#deps.inner.get(name, range, options);
    await this.#passTime();
    return bytes;
  }

  async *list(prefix: string): AsyncGenerator<StoredObject> {
    await this.#passTime();
    for await (const object of this.#deps.inner.list(prefix)) {
      this.#mayRefuse();
      yield object;
    }
  }

  delete(names: readonly string[]): Promise<void> {
    return this.#change(() => this.#deps.inner.delete(names));
  }

  deleteUnfinished(...call: Parameters<ObjectStore['deleteUnfinished']>): Promise<void> {
    return this.#change(() => this.#deps.inner.deleteUnfinished(...call));
  }

  close(): Promise<void> {
    return this.#deps.inner.close();
  }

  async #change(change: () => Promise<void>, options: ObjectCallOptions = {}): Promise<void> {
    const { random, faults } = this.#deps;
    await this.#passTime(options.signal);
    if (options.signal?.aborted) throw new CairnError('canceled', 'canceled');
    this.#mayRefuse();
    if (random.chance(faults.late)) {
      this.#later(change);
      throw new CairnError('unavailable', 'the request timed out');
    }
    await change();
    if (random.chance(faults.repeated)) this.#later(change);
    await this.#passTime();
    if (random.chance(faults.responseLost)) throw new CairnError('unavailable', 'the response was lost');
  }

  #later(change: () => Promise<void>): void {
    const { random, clock, faults } = this.#deps;
    // By then the store may be closed.
    clock.after(random.between(0, faults.lateMilliseconds), () => void change().catch(() => {}));
  }

  #mayRefuse(): void {
    if (this.#deps.random.chance(this.#deps.faults.refused)) throw new CairnError('unavailable', 'refused');
  }

  #passTime(signal?: AbortSignal): Promise<void> {
    const { random, clock, faults } = this.#deps;
    const most = random.chance(faults.slow) ? faults.slowMilliseconds : faults.usualMilliseconds;
    return sleep(clock, random.between(0, most), signal);
  }
}
