// Refuses the restrictions that a JSON request has but its message type lacks, such as `grants` in `CreateToken`. The
// decoder would drop them like any unknown field. A binary message has no field names to get wrong.

import type { DescMethod } from '@bufbuild/protobuf';
import { envelopeHeadBytes } from '../../../base/network/envelope.js';
import { type ChangeKind, refuseRestrictions } from '../../../base/restrictions.js';
import { rulesOf } from './method-rules.js';
import { streamingProtocol } from './protocols.js';

/** Yields `messages`, which must be whole, until one has such a restriction. Then throws the result of `onRefusal`. */
export function withoutRestrictions(
  messages: AsyncIterable<Uint8Array>,
  method: DescMethod,
  contentType: string,
  onRefusal: (error: unknown) => Error,
): AsyncIterable<Uint8Array> {
  if (rulesOf(method)?.change === undefined || !/json/i.test(contentType)) return messages;
  const start = streamingProtocol(contentType) === undefined ? 0 : envelopeHeadBytes;
  return (async function* () {
    for await (const message of messages) {
      try {
        refuseJsonRestrictions(method, new TextDecoder().decode(message.subarray(start)));
      } catch (error) {
        throw onRefusal(error);
      }
      yield message;
    }
  })();
}

/** Throws `invalid_argument`. */
export function refuseJsonRestrictions(method: DescMethod, json: string): void {
  const kind = rulesOf(method)?.change;
  if (kind !== undefined) checkMessage(kind, method.input, parsed(json));
}

function checkMessage(kind: ChangeKind, { fields }: DescMethod['input'], json: unknown): void {
  const given: Record<string, unknown> = Object(json);
  const known = Object.fromEntries(fields.map(({ name, jsonName }) => [name, given[jsonName] ?? given[name]]));
  refuseRestrictions(kind, json, known);
  for (const { name, message } of fields) {
    if (message !== undefined) for (const each of [known[name] ?? []].flat()) checkMessage(kind, message, each);
  }
}

function parsed(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    // Connect reports the syntax error.
    return undefined;
  }
}
