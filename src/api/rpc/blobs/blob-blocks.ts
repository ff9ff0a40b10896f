// Streams an open blob in blocks, for a call that may be canceled at any time.

import { CairnError } from '../../../base/errors.js';
import type { ByteRange } from '../../../base/range.js';
import { type PieceSource, ReadAhead, type ReadAheadDeps } from '../../flow/read-ahead.js';

/** Takes ownership of the handle; see `untilCanceled`. */
export async function* blobBlocks(
  handle: PieceSource,
  range: ByteRange,
  signal: AbortSignal,
  { budget, clock, buffers }: ReadAheadDeps,
): AsyncGenerator<Uint8Array, void, undefined> {
  const blocks = new ReadAhead(handle, [range], signal, { budget, clock, buffers });
  const close = () => blocks.settle().then(() => handle.close());
  yield* untilCanceled({ next: () => blocks.next(), close }, signal);
}

/** Closes `blocks` when they end, fail or are abandoned, and immediately on abort, even between reads. */
export async function* untilCanceled(
  blocks: { next(): Promise<Uint8Array | undefined>; close(): Promise<void> },
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  let closing: Promise<void> | undefined;
  function close(): Promise<void> {
    closing ??= blocks.close();
    closing.catch(() => {});
    return closing;
  }

  signal.addEventListener('abort', close, { once: true });
  try {
    for (let block = await blocks.next(); block !== undefined && !signal.aborted; block = await blocks.next())
      yield block;
    if (signal.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
  } finally {
    signal.removeEventListener('abort', close);
    await close();
  }
}
