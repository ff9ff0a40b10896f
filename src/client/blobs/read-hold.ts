// The client's side of a read hold, which keeps content from GC and eviction while it is read. A read never fails because of
// its hold: if the server refuses or loses it, the read continues, and the next renewal asks again.

import { resultWithin } from '../../base/async/result-within.js';
import { type Clock, systemClock } from '../../base/clock.js';
import { type ErrorCode, errorCode } from '../../base/errors.js';
import {
  type HeldContent,
  heldReadBytesMin,
  readHoldIdBytes,
  readHoldRenewalMilliseconds,
} from '../../base/held-content.js';
import { encodeEnvelope, type Fields } from '../../base/network/protobuf.js';
import { systemRandom } from '../../base/random.js';
import type { PendingCalls } from '../pending-calls.js';
import type { Call } from '../transport/blob-connection.js';

const method = '/cairn.v1.RetentionService/HoldContent';
/** Fields 2 to 4 of the request. */
const contentKinds = ['tree', 'manifest', 'blob'] as const;

/** How long a finished read waits for its hold to end. The hold then expires instead. */
const endMillisecondsMax = 2000;

export class ReadHold {
  readonly #id = systemRandom.bytes(readHoldIdBytes);
  readonly #ended = new AbortController();
  readonly #wasClosed: () => boolean;
  #latest: Promise<ErrorCode | undefined> = Promise.resolve(undefined);
  #cancelRenewal = () => {};

  constructor(
    private readonly client: { readonly call: Call; readonly pending: PendingCalls },
    private readonly content: HeldContent,
    private readonly clock: Pick<Clock, 'after' | 'monotonic'> = systemClock,
  ) {
    this.#wasClosed = client.pending.begin();
  }

  /** Takes the hold, and renews it until `end`. Resolves to the code of the server's refusal, if any. */
  begin(): Promise<ErrorCode | undefined> {
    this.#cancelRenewal();
    if (!this.#wasClosed())
      this.#cancelRenewal = this.clock.after(readHoldRenewalMilliseconds, () => void this.begin());
    this.#take();
    return this.#latest;
  }

  /** Holds the content while `bytes` of it are read. Only progress renews the hold, since a consumer may abandon the read. */
  async *during<Piece>(pieces: AsyncIterable<Piece>, bytes: number): AsyncGenerator<Piece> {
    if (bytes < heldReadBytesMin) return yield* pieces;
    let takenAt = this.clock.monotonic();
    this.#take();
    try {
      for await (const piece of pieces) {
        yield piece;
        if (this.clock.monotonic() - takenAt < readHoldRenewalMilliseconds) continue;
        takenAt = this.clock.monotonic();
        this.#take();
      }
    } finally {
      await this.end();
    }
  }

  /** Never rejects. */
  async end(): Promise<void> {
    this.#cancelRenewal();
    const ending = this.#latest.then((refusal) => refusal ?? this.#send([]));
    await resultWithin(this.clock, endMillisecondsMax, ending);
    this.#ended.abort();
  }

  #take(): void {
    const { kind, hash } = this.content;
    this.#latest = this.#send(contentKinds.map((each) => (each === kind ? hash : undefined)));
  }

  async #send(content: Fields): Promise<ErrorCode | undefined> {
    // A call would reconnect a client that was closed during the read.
    if (this.#wasClosed()) return 'canceled';
    const request = encodeEnvelope([this.#id, ...content]);
    return this.client.call(method, request, this.#ended.signal).then(() => undefined, errorCode);
  }
}
