// Parses and validates a URL's query: integers and strings, each at most once. Unknown parameters are ignored.

import type { Static, TObject } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { checkShape, invalidParameter } from './check-shape.js';

/** Throws `invalid_argument` naming the invalid parameter. */
export function readQuery<Shape extends TObject>(sent: URLSearchParams, shape: Shape): Static<Shape> {
  const values: Record<string, string | number> = {};
  for (const [name, { type }] of Object.entries(shape.properties)) {
    const [value, ...more] = sent.getAll(name);
    if (value === undefined) continue;
    if (more.length > 0) throw invalidParameter(name, 'must not be repeated');
    values[name] = type === 'integer' ? wholeNumber(name, value) : value;
  }
  return checkShape(Value.Default(shape, values), shape);
}

function wholeNumber(name: string, text: string): number {
  const number = /^[-+]?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(number)) throw invalidParameter(name, 'must be an integer');
  return number;
}
