// Rows with JSON values, which operators can read when they inspect the metadata.

import { CairnError } from '../base/errors.js';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function encodeJsonRow(row: object): Uint8Array {
  return Buffer.from(JSON.stringify(row));
}

/** Throws `corrupt` for invalid JSON. Cairn wrote the row itself, so it must be damaged. */
export function decodeJsonRow(value: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(value));
  } catch (cause) {
    throw new CairnError('corrupt', 'a metadata row is not valid JSON', { cause });
  }
}
