// Resolves the page size of list requests.

import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';

/** 0 selects the default, and larger values are capped. Throws `invalid_argument` below 0. */
export function pageCount(pageSize: number): number {
  return clamped(pageSize, limits.listPageCountDefault, limits.listPageCountMax);
}

/** The same, with lower limits, for lists that are shown to users. */
export function shortPageCount(pageSize: number): number {
  return clamped(pageSize, limits.shortPageCountDefault, limits.shortPageCountMax);
}

function clamped(pageSize: number, byDefault: number, most: number): number {
  if (pageSize < 0) throw new CairnError('invalid_argument', `page_size must not be negative, but is ${pageSize}`);
  return Math.min(pageSize || byDefault, most);
}
