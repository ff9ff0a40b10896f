// The parameters that all of S3's listings have in common.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { DelimitedRequest } from '../../base/names/delimited-listing.js';
import type { Exchange } from '../http/exchange.js';
import { encodeKey } from './signature.js';
import { element } from './xml.js';

/** Longest prefix, delimiter or marker, in UTF-8: more than any key, and less than the metadata's limit. */
const listingTextBytesMax = 6000;

export interface Listing {
  /** Throws `invalid_argument` if the value does not match the pattern, or without one if it is too long. */
  parameter(name: string, pattern?: RegExp): string | undefined;
  /** The size of a page, as the caller has asked for it. */
  readonly countMax: number;
  readonly request: Omit<DelimitedRequest, 'after'>;
  /** The element for a key or a part of one, in the caller's encoding. */
  text(tag: string, value: string | undefined): string;
  /** The elements that repeat the prefix, the delimiter and the encoding. */
  readonly terms: string;
}

export function readListing({ query }: Exchange, countParameter: string): Listing {
  const parameter = (key: string, pattern?: RegExp) => {
    const value = query.get(key) ?? undefined;
    if (value === undefined || (pattern?.test(value) ?? Buffer.byteLength(value) <= listingTextBytesMax)) return value;
    throw new CairnError('invalid_argument', `${key} is ${pattern ? `invalid: ${JSON.stringify(value)}` : 'too long'}`);
  };
  const encoding = parameter('encoding-type', /^(url)?$/i) || undefined;
  const countMax = Number(parameter(countParameter, /^\d{1,10}$/) ?? protocolLimits.filesCursorPageCountMax);
  const [prefix, delimiter] = [parameter('prefix') ?? '', parameter('delimiter') ?? ''];
  // Even a request for no keys must be authorized, and must name a version that exists.
  const limit = Math.max(1, Math.min(countMax, protocolLimits.filesCursorPageCountMax));
  const text = (tag: string, value: string | undefined) => element(tag, encoding && value ? encodeKey(value) : value);
  const terms =
    text('Prefix', prefix) + text('Delimiter', delimiter || undefined) + element('EncodingType', encoding && 'url');
  return { parameter, countMax, request: { prefix, delimiter, limit }, text, terms };
}
