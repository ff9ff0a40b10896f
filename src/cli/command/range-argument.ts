// Parses a START:LENGTH byte range.

import { CairnError } from '../../base/errors.js';
import { parseCount } from '../terminal/format.js';

export const rangeHelp = 'read only this byte range; without a length, read to the end';

/** Without a length, the range goes to the end. */
export interface GivenRange {
  readonly start: number;
  readonly length?: number;
}

/** Throws `invalid_argument` for a malformed range. */
export function parseRange(text: string): GivenRange {
  const [from, length = '', ...more] = text.split(':');
  if (more.length > 0)
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is not a range: expected START:LENGTH`);
  const start = parseCount(from!, 'the start');
  return length.trim() === '' ? { start } : { start, length: parseCount(length, 'the length') };
}
