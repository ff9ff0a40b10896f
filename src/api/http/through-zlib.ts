// Pipes an async iterable through a zlib transform, with backpressure: only the streams' own buffers read ahead.

import { Readable, type Transform } from 'node:stream';
import { memoryLimits } from '../../base/limits/memory.js';

/** Rethrows the errors of the source and the transform unchanged. Always destroys both streams. */
export async function* throughZlib(
  source: AsyncIterable<Uint8Array>,
  transform: Transform,
): AsyncGenerator<Uint8Array> {
  const pieces = Readable.from(source, { objectMode: false, highWaterMark: memoryLimits.firstReadBytes });
  pieces.on('error', (error) => transform.destroy(error));
  pieces.pipe(transform);
  try {
    yield* transform as AsyncIterable<Uint8Array>;
  } finally {
    pieces.unpipe(transform);
    pieces.destroy();
    transform.destroy();
  }
}
