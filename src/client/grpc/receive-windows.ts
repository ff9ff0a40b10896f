// The HTTP/2 receive windows of a session's streams, which Node can only set together. They start small, so that many
// unread responses use little memory. They then follow the link, as far as their sum stays within the session window.

import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import type { Clock } from '../../base/clock.js';
import { clientLimits } from '../../base/limits/client.js';
import { WindowEstimate } from '../../base/network/window-estimate.js';
import { kib, mib } from '../../base/units.js';

/** The receive window of a busy stream on any link. */
export const clientBaseStreamWindowBytes = 2 * mib;
/** Bytes to read before each growth of a window. */
const clientWindowGrowthIntervalBytes = 512 * kib;

type Session = Pick<ClientHttp2Session, 'destroyed' | 'pendingSettingsAck' | 'settings'>;
type Stream = Pick<ClientHttp2Stream, 'once'>;

export class ReceiveWindows {
  readonly #session: Session;
  readonly #estimate: WindowEstimate;
  #bytes: number = clientLimits.clientFirstStreamWindowBytes;
  #openCount = 0;
  #bytesUntilGrowth: number = clientWindowGrowthIntervalBytes;
  /** The shortest time in which the server has acknowledged a change. */
  #roundTripMilliseconds: number | undefined;

  constructor(session: Session, clock: Pick<Clock, 'monotonic'>) {
    this.#session = session;
    this.#estimate = new WindowEstimate(clock, clientBaseStreamWindowBytes);
  }

  opened(stream: Stream): void {
    this.#openCount++;
    stream.once('close', () => {
      this.#openCount--;
    });
    // This cannot wait for an acknowledgment. Node allows ten pending changes, and the windows halve at most seven times.
    if (this.#wantedBytes() < this.#bytes) this.#update();
  }

  read(bytes: number): void {
    this.#estimate.consumed(bytes, this.#roundTripMilliseconds ?? 0);
    this.#bytesUntilGrowth -= bytes;
    if (this.#bytesUntilGrowth <= 0 && this.#wantedBytes() > this.#bytes && !this.#session.pendingSettingsAck)
      this.#update();
  }

  #wantedBytes(): number {
    const bytesMax = Math.min(this.#estimate.bytes, clientLimits.clientSessionWindowBytes / this.#openCount);
    let bytes: number = clientLimits.clientFirstStreamWindowBytes;
    while (2 * bytes <= bytesMax) bytes *= 2;
    return bytes;
  }

  #update(): void {
    if (this.#session.destroyed) return;
    this.#bytes = this.#wantedBytes();
    this.#bytesUntilGrowth = clientWindowGrowthIntervalBytes;
    this.#session.settings({ initialWindowSize: this.#bytes }, (error, _settings, milliseconds) => {
      if (!error) this.#roundTripMilliseconds = Math.min(milliseconds, this.#roundTripMilliseconds ?? milliseconds);
    });
  }
}
