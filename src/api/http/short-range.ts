// Reads a short range in one step, whether a digest, a tree, a file's name or a link addresses it. A route opens its content,
// and the general handler and the GET fast path both read it here.

import type { ByteRange } from '../../base/range.js';
import type { Part } from '../flow/read-ahead.js';
import { isShort } from '../flow/short-read.js';
import type { Content } from './content-response.js';
import type { Exchange } from './exchange.js';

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

/** The range, if the body is one short range. */
export function onlyShortRange([part, other]: readonly Part[]): ByteRange | undefined {
  return part === undefined || part instanceof Uint8Array || other !== undefined || !isShort(part) ? undefined : part;
}

/** Closes the source. The result may be a view of `scratch`. */
export async function readShortRange(source: RangeSource, range: ByteRange, scratch: Uint8Array): Promise<Uint8Array> {
  try {
    return await source.read(range, scratch);
  } finally {
    await source.close?.();
  }
}
