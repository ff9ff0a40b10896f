// The download of a whole file, with or without zstd as the link calls for. The server does not compress ranges, so a
// change to zstd starts again and skips the bytes already delivered. A change back continues with a range.

import { Readable } from 'node:stream';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { idleMilliseconds } from '../../base/node/idle-time.js';
import { kib } from '../../base/units.js';
import { decompressStream } from '../../lib/zstd/decompress-stream.js';
import { unaccounted } from '../../lib/zstd/stream-input.js';
import { isWorthRestarting, type Link } from '../transport/link.js';
import type { LinkMeter } from '../transport/link-meter.js';
import type { DownloadBody } from './resumed-download.js';

/** A download counts as limited by the link if its reader has had to wait within this many bytes. */
const linkStarvedBytesMax = 256 * kib;
/** The most that a slow link delivers to a waiting reader in one piece. */
const slowLinkBurstBytesMax = 64 * kib;

export interface WholeResponse {
  readonly body: DownloadBody;
  /** Whether the request asked for zstd, and whether the response has it. */
  readonly askedForZstd: boolean;
  readonly isZstd: boolean;
}

export interface AdaptiveBodyDeps {
  readonly link: Link;
  /** The size of the file, if it is known. */
  readonly size: number | undefined;
  /** Opens the same version from `start`. From 0, it asks for zstd if the link calls for it. */
  open(start: number): Promise<WholeResponse>;
  /** Whether `open` would still find that version. Never rejects. */
  canReopen(): Promise<boolean>;
  readonly clock: Pick<Clock, 'monotonic'>;
}

/** Most restarts come this early. Their version was just found, and a check would cost a slow link a round trip. */
const uncheckedRestartMilliseconds = 2000;

export class AdaptiveBody implements DownloadBody {
  #response: WholeResponse;
  #isDestroyed = false;
  readonly #openedAt: number;
  #mayRestart = true;

  constructor(
    first: WholeResponse,
    private readonly deps: AdaptiveBodyDeps,
  ) {
    this.#response = first;
    this.#openedAt = deps.clock.monotonic();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    let [at, skippedBytes] = [0, 0];
    for (;;) {
      const { body, isZstd } = this.#response;
      let start: number | undefined;
      // A compressed body has been measured before it was decompressed.
      for await (const piece of isZstd ? body : measured(body, this.deps.link.down, () => true)) {
        const unseen = skippedBytes === 0 ? piece : piece.subarray(skippedBytes);
        skippedBytes -= piece.length - unseen.length;
        at += unseen.length;
        if (unseen.length > 0) yield unseen;
        const offset = this.#mayRestart ? this.#restartOffset(at) : undefined;
        if (offset === undefined || !(await this.#confirmRestart())) continue;
        start = offset;
        break;
      }
      if (start === undefined) return;
      this.#response = await this.deps.open(start);
      if (this.#isDestroyed) this.destroy();
      skippedBytes = at - start;
    }
  }

  destroy(): void {
    this.#isDestroyed = true;
    this.#response.body.destroy();
  }

  /** Once the version is deleted or replaced, only the current response can finish it. */
  async #confirmRestart(): Promise<boolean> {
    const { clock, canReopen } = this.deps;
    this.#mayRestart = clock.monotonic() - this.#openedAt < uncheckedRestartMilliseconds || (await canReopen());
    return this.#mayRestart;
  }

  /** Returns the offset from which to request the file again, or undefined to keep the current response. */
  #restartOffset(at: number): number | undefined {
    const { link, size = 0 } = this.deps;
    const { askedForZstd, isZstd } = this.#response;
    const isOutdated = link.compressesResponses ? !askedForZstd : isZstd;
    const start = isZstd ? at : 0;
    return isOutdated && isWorthRestarting(at - start, size - at) ? start : undefined;
  }
}

/** Decompresses a response, and reports its progress to the meter. Destroying the result destroys the response. */
export function decompressedBody(response: Readable, meter: LinkMeter): Readable {
  // Between frames, the client may be waiting for the server to compress the next one.
  let isInsideFrame = false;
  const pieces = decompressStream(
    measured(response, meter, () => isInsideFrame),
    {
      bytesMax: Number.MAX_SAFE_INTEGER,
      tooLong: () => new CairnError('too_large', 'the response is too large'),
      memory: unaccounted,
      onRead(isInside) {
        isInsideFrame = isInside;
      },
    },
  );
  response.on('error', () => {});
  return streamOf(pieces, response, (cause) =>
    cause instanceof CairnError && cause.code === 'invalid_argument'
      ? new CairnError('corrupt', `the response cannot be decompressed: ${cause.message}`, { cause })
      : cause,
  );
}

/** Destroying the stream destroys `body` first, because the generator cannot return while it awaits `body`. */
export function streamOf(
  pieces: AsyncGenerator<Uint8Array>,
  body: Pick<DownloadBody, 'destroy'>,
  translate = (error: Error) => error,
): Readable {
  return new Readable({
    read() {
      pieces.next().then(
        ({ done, value }) => this.push(done ? null : value),
        (error: Error) => this.destroy(translate(error)),
      );
    },
    destroy(error, done) {
      body.destroy();
      pieces.return(undefined).then(() => done(error), done);
    },
  });
}

/**
 * Reports a body's progress to the meter. Bytes also arrive while the reader is busy, so that time counts as waiting
 * too, as long as the reader keeps running out of bytes. `waitsForLink` returns whether the next read would wait for the
 * link, and not for the server.
 */
async function* measured(
  body: AsyncIterable<Uint8Array>,
  meter: LinkMeter,
  waitsForLink: () => boolean,
): AsyncGenerator<Uint8Array> {
  let isWaiting = false;
  const setWaiting = (waits: boolean) => {
    if (waits && !isWaiting) meter.beginWait();
    if (!waits && isWaiting) meter.endWait();
    isWaiting = waits;
  };
  // Undefined until the reader has consumed what had arrived before it began.
  let unawaitedBytes: number | undefined;
  let readBytes = 0;
  let idleAtRead = idleMilliseconds();
  try {
    for await (const piece of body) {
      if (idleMilliseconds() > idleAtRead) unawaitedBytes = 0;
      // On a link that has become fast, the reader may never catch up, and would keep compression on.
      if (meter.isSlow && readBytes > transferLimits.linkSampleBytes) unawaitedBytes ??= readBytes;
      readBytes += piece.length;
      if (unawaitedBytes !== undefined) {
        unawaitedBytes += piece.length;
        // A fast link delivers whole frames, so that the reader only ever waits for the server.
        if (isWaiting || (meter.isSlow && piece.length > slowLinkBurstBytesMax)) meter.moved(piece.length);
      }
      setWaiting(isWaiting && unawaitedBytes !== undefined && unawaitedBytes < linkStarvedBytesMax);
      yield piece;
      setWaiting(waitsForLink());
      idleAtRead = idleMilliseconds();
    }
  } finally {
    setWaiting(false);
  }
}
