// Lets the streams of a connection exceed their receive windows, so that a request of moderate size needs no
// WINDOW_UPDATE. The peer sees the overdraft as a larger SETTINGS_INITIAL_WINDOW_SIZE.
//
// The memory budget does not cover overdrawn bytes, so few connections have an overdraft. A connection loses it when
// too many of those bytes are unconsumed. Until the peer acknowledges that, the session must not reopen its own window.
//
// A peer may reserve credit for a frame, acknowledge the smaller window, and only then send the frame, as Go does. So the
// requests that are open at the acknowledgment keep the overdraft until they end (RFC 9113, section 6.9.3).

import { connectionLimits } from '../../base/limits/connection.js';
import { kib, mib } from '../../base/units.js';
import type { OpenStreams } from './open-streams.js';

/**
 * The bytes by which the streams of a used connection may exceed their windows. The first window, this and one more
 * message must fit in `clientReplayBufferBytesMax`, which clients have built in.
 */
export const overdraftBytes = 896 * kib;
/** Connections with an overdraft per thread and listener, and the unconsumed excess at which one loses it. */
export const overdraftsCountMax = 8;
export const overdrawnBytesMax = 4 * mib;

/** The most that a peer can overdraw with credit from before a revocation, since it needs the session's window too. */
const reachableBytesMax = overdrawnBytesMax + connectionLimits.frameBytesMax + connectionLimits.sessionWindowBytes;

export class Overdraft {
  #state: 'none' | 'granted' | 'revoking' | 'repaying' = 'none';
  #overdrawnBytes = 0;
  /** Includes the session's first SETTINGS. */
  #unacknowledgedCount = 1;
  #wasNeeded = false;
  /** While repaying: the streams whose requests were open at the acknowledgment, and still are. */
  readonly #keptFor = new Set<number>();

  constructor(
    private readonly shared: Pick<OpenStreams, 'overdraftsCount'>,
    private readonly announce: (initialWindowBytes: number) => void,
  ) {}

  /** The bytes by which the stream may exceed its window. */
  bytesFor(streamId: number): number {
    if (this.#state === 'granted' || this.isRevoking) return overdraftBytes;
    return this.#keptFor.has(streamId) && this.#overdrawnBytes <= reachableBytesMax ? overdraftBytes : 0;
  }

  get isRevoking(): boolean {
    return this.#state === 'revoking';
  }

  /** Call when a handler has accepted a whole request that is larger than the first window. */
  needed(): void {
    this.#wasNeeded = true;
    if (this.#state === 'none' && this.shared.overdraftsCount < overdraftsCountMax) this.shared.overdraftsCount++;
    // A long request may outlive a revocation, and must not keep the connection narrow.
    else if (this.#state !== 'repaying' || this.#overdrawnBytes > 0) return;
    this.#keptFor.clear();
    this.#change('granted', overdraftBytes);
  }

  /** Records a change, up or down, of the unconsumed bytes beyond a stream's window. */
  add(bytes: number): void {
    this.#overdrawnBytes += bytes;
    if (this.#overdrawnBytes > overdrawnBytesMax) this.#revoke();
    else this.#releaseIfRepaid();
  }

  /** Call when a stream can receive no more. */
  ended(streamId: number): void {
    if (this.#keptFor.delete(streamId)) this.#releaseIfRepaid();
  }

  /** Call for each acknowledgment of SETTINGS. */
  acknowledged(streams: Iterable<{ readonly id: number; readonly hasEnded: boolean }>): void {
    this.#unacknowledgedCount = Math.max(0, this.#unacknowledgedCount - 1);
    if (this.#unacknowledgedCount === 0 && this.isRevoking) {
      this.#state = 'repaying';
      for (const { id, hasEnded } of streams) if (!hasEnded) this.#keptFor.add(id);
    }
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
    if (this.#state === 'repaying' && this.#overdrawnBytes === 0 && this.#keptFor.size === 0) this.release();
  }

  #revoke(): void {
    if (this.#state === 'granted') this.#change('revoking', 0);
  }

  #change(state: 'granted' | 'revoking', bytes: number): void {
    this.#state = state;
    this.#unacknowledgedCount++;
    this.announce(connectionLimits.streamWindowBytes + bytes);
  }
}
