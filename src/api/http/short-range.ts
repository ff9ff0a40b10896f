// Reads a short range in one step, whether a digest, a tree, a file's name or a link addresses it. A route opens its content,
// and the general handler and the GET fast path both read it here.

import { memoryLimits } from '../../base/limits/memory.js';
import type { ByteRange } from '../../base/range.js';
import { kib } from '../../base/units.js';
import type { Part } from '../flow/read-ahead.js';
import type { Content } from './content-response.js';
import type { Exchange } from './exchange.js';

/** Buffer for a range of up to one block, which can touch two. */
const shortRangeBufferBytes = 128 * kib;

/** An open blob or file. */
export interface RangeSource {
  /** Like `BlobHandle.read`. */
  read(range: ByteRange, scratch: Uint8Array): Promise<Uint8Array>;
  close?(): Promise<void>;
}

export interface OpenContent {
  readonly content: Content;
  readonly source: RangeSource;
}

/** What finding a route's content needs of a request. The GET fast path has no `Exchange`. */
export type ContentRequest = Pick<Exchange, 'principal' | 'account' | 'admitted' | 'signal' | 'clock'>;

export interface RangeRequest extends ContentRequest {
  /** As requested, so it may exceed the content. */
  readonly range: ByteRange;
}

export function isShort({ start, end }: ByteRange): boolean {
  return end - start <= memoryLimits.firstReadBytes;
}

/** The range, if the body is one short range. */
export function onlyShortRange([part, other]: readonly Part[]): ByteRange | undefined {
  return part === undefined || part instanceof Uint8Array || other !== undefined || !isShort(part) ? undefined : part;
}

/** Enough for the blocks that any short range touches in content of this size. */
export function shortScratchBytes(size: number): number {
  return Math.min(size, shortRangeBufferBytes);
}

/** Closes the source. The result may be a view of `scratch`. */
export async function readShortRange(source: RangeSource, range: ByteRange, scratch: Uint8Array): Promise<Uint8Array> {
  try {
    return await source.read(range, scratch);
  } finally {
    await source.close?.();
  }
}
