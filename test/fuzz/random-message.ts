// Generates well-formed protobuf messages of any schema. The caller supplies most values, so that a message passes the
// first validation of its method.

import { create, type DescField, type DescMessage, type MessageShape, ScalarType } from '@bufbuild/protobuf';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateBytes, mutateText } from './fuzzing.js';

/**
 * A value for this field or one of its elements, or undefined for a random one. For a message field, it is the
 * message's initializer.
 */
export type KnownValues = (field: DescField) => unknown;

const numbers = [0, 1, 1, 2, 3, 100, 4096, 65_537, 2 ** 31 - 1];
const largeNumbers = [2n ** 32n, 2n ** 40n + 1n, 2n ** 53n, 2n ** 63n - 1n];

export function randomMessage<Schema extends DescMessage>(
  random: SeededRandom,
  schema: Schema,
  known: KnownValues = () => undefined,
  depth = 0,
): MessageShape<Schema> {
  const init: Record<string, unknown> = {};
  for (const field of schema.fields) {
    const isKnown = known(field) !== undefined;
    if (depth > 4 || !random.chance(isKnown || field.message !== undefined ? 0.9 : 0.4)) continue;
    const one = () => randomValue(random, field, known, depth);
    if (field.oneof !== undefined) init[field.oneof.localName] = { case: field.localName, value: one() };
    else if (field.fieldKind === 'list') init[field.localName] = Array.from({ length: random.pick([1, 1, 2, 5]) }, one);
    else if (field.fieldKind === 'map') init[field.localName] = { 1: one() };
    else init[field.localName] = one();
  }
  return create(schema, init as never);
}

function randomValue(random: SeededRandom, field: DescField, known: KnownValues, depth: number): unknown {
  const given = known(field);
  if (given !== undefined && random.chance(0.85)) return given;
  if (field.message !== undefined) return randomMessage(random, field.message, known, depth + 1);
  if (field.enum !== undefined) return random.chance(0.9) ? random.pick(field.enum.values).number : 99;
  const sign = random.chance(0.1) ? -1 : 1;
  const long = () => (random.chance(0.8) ? BigInt(random.pick(numbers)) : random.pick(largeNumbers));
  switch (field.scalar) {
    case ScalarType.BOOL:
      return random.chance(0.5);
    case ScalarType.STRING:
      // Encoders reject unpaired surrogates, which result from splitting an emoji.
      return Buffer.from(mutateText(random, [String(given ?? 'name')], 'ab/.%:"\\ é')).toString();
    case ScalarType.BYTES:
      return mutateBytes(random, (given as Uint8Array | undefined) ?? random.bytes(random.pick([0, 5, 32, 300])));
    case ScalarType.UINT64:
    case ScalarType.FIXED64:
      return long();
    case ScalarType.INT64:
    case ScalarType.SINT64:
    case ScalarType.SFIXED64:
      return BigInt(sign) * long();
    case ScalarType.UINT32:
    case ScalarType.FIXED32:
      return random.pick(numbers);
    default:
      return sign * random.pick(numbers) || 0;
  }
}
