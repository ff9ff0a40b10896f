// The body of one incoming message. `discard` skips its unread rest, so that the next message can be read.

import { CairnError } from '../../base/errors.js';
import type { CallWatch } from '../auth/revocation-watch.js';
import type { HeldBytes } from '../flow/held-bytes.js';
import { RunList } from '../flow/run-list.js';
import type { SocketReader } from './socket-reader.js';

export class MessageBody {
  remaining: number;
  /** Set once the request is admitted. */
  watch: CallWatch | undefined;
  readonly #reader: SocketReader;

  constructor(reader: SocketReader, bytes: number) {
    this.#reader = reader;
    this.remaining = bytes;
  }

  /** Yields up to `bytesMax` bytes as they arrive. */
  async *pieces(bytesMax = this.remaining): AsyncGenerator<Buffer, void> {
    for await (const piece of this.#reader.pieces(Math.min(bytesMax, this.remaining))) {
      this.remaining -= piece.length;
      await this.watch?.confirm();
      yield piece;
    }
  }

  /** Reads exactly `bytes` into one buffer, charged to `held`. Throws `invalid_argument` if fewer remain. */
  async read(bytes: number, held: HeldBytes): Promise<Buffer> {
    if (bytes > this.remaining)
      throw new CairnError('invalid_argument', 'the body is shorter than its declared content');
    const pieces = new RunList();
    for await (const piece of this.pieces(bytes)) {
      held.take(piece.length);
      pieces.push(piece);
    }
    return Buffer.concat(pieces.runs, bytes);
  }

  async discard(): Promise<void> {
    for await (const _piece of this.pieces());
  }
}
