// Reads a JSON request body, bounds its size before parsing, and validates it against a schema.

import type { Static, TSchema } from '@sinclair/typebox';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { mib } from '../../../base/units.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import { countJsonFields } from '../../flow/message-cost.js';
import { decodedBody } from '../decoded-body.js';
import type { Exchange } from '../exchange.js';
import { holdBody } from '../request-body.js';
import { checkShape } from './check-shape.js';

/** Size of a JSON request body after decompression, and the number of values in it. */
export const jsonBodyBytesMax = mib;
const jsonBodyFieldsCountMax = 65_536;

/** Throws `too_large` above `jsonBodyBytesMax`, and `invalid_argument` for a wrong media type, syntax or schema. */
export async function readJson<Shape extends TSchema>(
  exchange: Exchange,
  shape: Shape,
  wanted = 'application/json',
): Promise<Static<Shape>> {
  const type = exchange.header('content-type') ?? '';
  if (type.split(';', 1)[0]!.trim().toLowerCase() !== wanted) {
    throw new CairnError('invalid_argument', `content-type must be ${wanted}, got ${type || 'none'}`);
  }
  return checkShape(parseJson(await readBounded(exchange)), shape);
}

async function readBounded(exchange: Exchange): Promise<Uint8Array> {
  const held = new HeldBytes(exchange.memory.messageBudget, exchange.clock);
  void exchange.whenClosed.then(() => held.release());
  const bytes = await holdBody(held, decodedBody(exchange), { what: 'a JSON body', bytesMax: jsonBodyBytesMax });
  const fieldsCount = countJsonFields(bytes, jsonBodyFieldsCountMax);
  if (fieldsCount > jsonBodyFieldsCountMax) {
    throw new CairnError('invalid_argument', `a JSON body must have at most ${jsonBodyFieldsCountMax} values`);
  }
  await held.reserve(
    'processing',
    Math.max(0, fieldsCount * callLimits.decodedFieldBytes - callLimits.fastPathHeldBytesMax),
  );
  return bytes;
}

/** For a route that takes no body: the fields that the client has sent anyway, as JSON or as `curl -d` does. */
export async function readUnexpectedFields(exchange: Exchange): Promise<unknown> {
  if (exchange.header('content-type') === undefined) return undefined;
  const bytes = await readBounded(exchange);
  const text = new TextDecoder().decode(bytes).trim();
  return text.startsWith('{') || text === 'null' ? parseJson(bytes) : Object.fromEntries(new URLSearchParams(text));
}

function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (cause) {
    throw new CairnError('invalid_argument', `the body is not valid JSON: ${(cause as Error).message}`, { cause });
  }
}
