// The metadata rows of pins (docs/reference/formats.md, "Pins in the metadata"): one per pin name and blob.

import { type BlobHash, formatHash, hashHex, parseHash } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { PinnedKind } from './pinned-kind.js';

export interface Pin {
  readonly name: string;
  readonly blob: BlobHash;
  /** Detected when the pin was added. */
  readonly kind: PinnedKind;
  /** Milliseconds since the Unix epoch. */
  readonly addedAt: number;
}

export const pinKeys = {
  all: () => textKey('pin/'),
  named: (name: string) => textKey(`pin/${name}/`),
  pin: (name: string, blob: BlobHash) => textKey(`pin/${name}/${hashHex(blob)}`),
};

interface PinJson {
  readonly name: string;
  readonly digest: string;
  readonly kind: PinnedKind;
  readonly added: number;
}

export function encodePin({ name, blob, kind, addedAt }: Pin): Uint8Array {
  return encodeJsonRow({ name, digest: formatHash(blob), kind, added: addedAt } satisfies PinJson);
}

export function decodePin(value: Uint8Array): Pin {
  const { name, digest, kind, added } = decodeJsonRow(value) as PinJson;
  return { name, blob: parseHash(digest), kind, addedAt: added };
}
