// Limits the open streams of all connections on one thread and listener. The per-connection limits multiply to millions
// of streams, so this is what bounds their memory. Each connection is still guaranteed a few streams.
//
// A stream whose response is complete stays open while its client may still be sending, but never causes a refusal: at a
// limit, the oldest one is reset with NO_ERROR (RFC 9113, section 8.1). grpc-go abandons such streams without any frame.

import { connectionLimits } from '../../base/limits/connection.js';
import { errorCodes } from './protocol.js';
import type { ServerStream } from './server-stream.js';

/** HTTP/2 streams per thread and listener. Above this, each session gets only `streamsPerSessionCountMin`. */
const streamsCountMax = 16_384;
export const streamsPerSessionCountMin = 2;

export class OpenStreams {
  /** The sessions whose streams have an `Overdraft`. */
  overdraftsCount = 0;
  /** The open streams whose responses are complete, oldest first. Resetting one must close it synchronously. */
  readonly lingering = new Set<ServerStream>();
  readonly #countMax: number;
  #count = 0;

  constructor(countMax: number = streamsCountMax) {
    this.#countMax = countMax;
  }

  /** Admits and counts a new stream for a connection with `ownCount` open streams, or returns false. */
  open(ownCount: number, ownLingering: Iterable<ServerStream> = []): boolean {
    if (ownCount >= connectionLimits.streamsPerSessionCountMax && !resetOldest(ownLingering)) return false;
    if (this.#count >= this.#countMax && ownCount >= streamsPerSessionCountMin && !resetOldest(this.lingering))
      return false;
    this.#count++;
    return true;
  }

  close(): void {
    this.#count--;
  }
}

/** Returns false if there is no stream. */
function resetOldest([oldest]: Iterable<ServerStream>): boolean {
  oldest?.reset(errorCodes.noError);
  return oldest !== undefined;
}
