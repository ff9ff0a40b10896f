// Writes messages to a connection, with backpressure. The buffers of one message are never interleaved with those of
// another. If the peer stalls for `stalledBodyMillisecondsMax`, the connection is destroyed.

import type { Duplex } from 'node:stream';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';

export class SocketWriter {
  /** Set while waiting for the stream to drain. */
  #drained: Promise<void> | undefined;

  constructor(
    private readonly stream: Duplex,
    private readonly clock: Clock,
  ) {}

  /** Resolves when the stream can take more. Throws `canceled` if the connection is closed. */
  async write(parts: readonly Uint8Array[]): Promise<void> {
    if (!this.stream.writable) throw gone();
    this.stream.cork();
    for (const part of parts) this.stream.write(part);
    this.stream.uncork();
    if (this.stream.writableNeedDrain) this.#drained ??= this.#untilDrained();
    await this.#drained;
  }

  #untilDrained(): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = this.stream;
      const cancelTimeout = this.clock.after(connectionLimits.stalledBodyMillisecondsMax, () => stream.destroy());
      const settle = () => {
        cancelTimeout();
        stream.off('drain', settle).off('close', settle);
        this.#drained = undefined;
        if (stream.destroyed) reject(gone());
        else resolve();
      };
      stream.on('drain', settle).on('close', settle);
    });
  }
}

function gone(): CairnError {
  return new CairnError('canceled', 'the connection is closed');
}
