// Resolves the page size of list requests.

import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';

/** Page size of lists that people read: accounts, tokens, named trees. */
const shortPageCountDefault = 20;

/** 0 selects the default, and larger values are capped. Throws `invalid_argument` below 0. */
export function pageCount(pageSize: number): number {
  return clamped(pageSize, protocolLimits.listPageCountDefault, protocolLimits.listPageCountMax);
}

/** The same, with lower limits, for lists that are shown to users. */
export function shortPageCount(pageSize: number): number {
  return clamped(pageSize, shortPageCountDefault, protocolLimits.shortPageCountMax);
}

function clamped(pageSize: number, byDefault: number, most: number): number {
  if (pageSize < 0) throw new CairnError('invalid_argument', `page_size must not be negative, but is ${pageSize}`);
  return Math.min(pageSize || byDefault, most);
}
