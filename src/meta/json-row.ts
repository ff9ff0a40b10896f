// Rows whose values are JSON, so that people who look inside the metadata can read them.

import { CairnError } from '../base/errors.js';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function encodeJsonRow(row: object): Uint8Array {
  return Buffer.from(JSON.stringify(row));
}

/** Throws `corrupt` for what is not JSON: rows are our own and come out of checked storage, so it must be damage. */
export function decodeJsonRow(value: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(value));
  } catch (cause) {
    throw new CairnError('corrupt', 'a row of the metadata cannot be read', { cause });
  }
}
