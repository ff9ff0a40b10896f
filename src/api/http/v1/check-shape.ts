// Validates client input against a route's schema.

import type { Static, TSchema } from '@sinclair/typebox';
import { Value, type ValueError } from '@sinclair/typebox/value';
import { CairnError } from '../../../base/errors.js';
import { refuseUnknownNames } from '../../../base/unknown-names.js';

/** Returns `value`, or throws `invalid_argument` naming the first invalid field. */
export function checkShape<Shape extends TSchema>(value: unknown, shape: Shape): Static<Shape> {
  // Check first: collecting errors is several times slower.
  if (Value.Check(shape, value)) return value;
  const wrong = Value.Errors(shape, value).First()!;
  throw invalidParameter(wrong.path.split('/')[1] ?? '', reasonOf(wrong));
}

/** Throws `invalid_argument` for a field that `shape` lacks, also in nested objects. */
export function refuseUnknownFields(value: unknown, { properties }: TSchema, advice?: string): void {
  if (properties === undefined || typeof value !== 'object' || value === null) return;
  refuseUnknownNames(Object.keys(value), Object.keys(properties), 'a field', advice);
  for (const [name, field] of Object.entries(value)) refuseUnknownFields(field, properties[name]);
}

/** `name` is empty if the request as a whole is invalid. */
export function invalidParameter(name: string, reason: string): CairnError {
  if (name === '') return new CairnError('invalid_argument', `the request ${reason}`);
  const subject = { kind: 'parameter', id: name } as const;
  return new CairnError('invalid_argument', `${name} ${reason}`, { subject });
}

function reasonOf({ schema, message }: ValueError): string {
  const choices: readonly TSchema[] = schema.anyOf ?? [];
  if (choices.length > 0) return `must be one of ${choices.map((choice) => String(choice.const)).join(', ')}`;
  return `is invalid: ${message.toLowerCase()}`;
}
