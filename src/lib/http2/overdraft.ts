// Lets the streams of a connection exceed their receive windows, so that a request of moderate size needs no
// WINDOW_UPDATE. The peer sees the overdraft as a larger SETTINGS_INITIAL_WINDOW_SIZE.
//
// The memory budget does not cover overdrawn bytes, so few connections have an overdraft. A connection loses it when
// too many of those bytes are unconsumed. Until the peer acknowledges that, the session must not reopen its own window.

import { limits } from '../../base/limits.js';
import type { OpenStreams } from './open-streams.js';

export class Overdraft {
  #state: 'none' | 'granted' | 'revoking' | 'repaying' = 'none';
  #overdrawnBytes = 0;
  /** Includes the session's first SETTINGS. */
  #unacknowledgedCount = 1;
  #wasNeeded = false;

  constructor(
    private readonly shared: Pick<OpenStreams, 'overdraftsCount'>,
    private readonly announce: (initialWindowBytes: number) => void,
  ) {}

  /** The bytes by which each stream may exceed its window. */
  get bytes(): number {
    return this.#state === 'granted' || this.isRevoking ? limits.overdraftBytes : 0;
  }

  get isRevoking(): boolean {
    return this.#state === 'revoking';
  }

  /** Call when a handler has accepted a whole request that is larger than the first window. */
  needed(): void {
    this.#wasNeeded = true;
    if (this.#state !== 'none' || this.shared.overdraftsCount >= limits.overdraftsCountMax) return;
    this.shared.overdraftsCount++;
    this.#change('granted', limits.overdraftBytes);
  }

  /** Records a change, up or down, of the unconsumed bytes beyond a stream's window. */
  add(bytes: number): void {
    this.#overdrawnBytes += bytes;
    if (this.#overdrawnBytes > limits.overdrawnBytesMax) this.#revoke();
    else this.#releaseIfRepaid();
  }

  /** Call for each acknowledgment of SETTINGS. */
  acknowledged(): void {
    this.#unacknowledgedCount = Math.max(0, this.#unacknowledgedCount - 1);
    if (this.#unacknowledgedCount === 0 && this.isRevoking) this.#state = 'repaying';
    this.#releaseIfRepaid();
  }

  /** Revokes the overdraft unless it was needed since the last call. */
  revokeIfUnused(): void {
    if (!this.#wasNeeded) this.#revoke();
    this.#wasNeeded = false;
  }

  /** Leaves the overdraft to another connection. */
  release(): void {
    if (this.#state !== 'none') this.shared.overdraftsCount--;
    this.#state = 'none';
  }

  #releaseIfRepaid(): void {
    if (this.#state === 'repaying' && this.#overdrawnBytes === 0) this.release();
  }

  #revoke(): void {
    if (this.#state === 'granted') this.#change('revoking', 0);
  }

  #change(state: 'granted' | 'revoking', bytes: number): void {
    this.#state = state;
    this.#unacknowledgedCount++;
    this.announce(limits.streamWindowBytes + bytes);
  }
}
