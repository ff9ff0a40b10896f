// The metadata rows of pins (docs/reference/formats.md, "Pins in the metadata"): one per pin name and blob.

import { type BlobHash, formatHash, hashHex, parseHash } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import { keySegment, segmentRanges } from '../tree/tree-reference.js';
import type { PinnedKind } from './pinned-kind.js';

export interface Pin {
  readonly name: string;
  readonly blob: BlobHash;
  /** Detected when the pin was added. */
  readonly kind: PinnedKind;
  /** Milliseconds since the Unix epoch. */
  readonly addedAt: number;
  /** The logical size of what is pinned, for quotas. Undefined for a pin of 0.2.0. */
  readonly bytes?: number | undefined;
}

export const pinKeys = {
  all: () => textKey('pin/'),
  named: (name: string) => textKey(`pin/${keySegment(name)}/`),
  within: (namespace: string) => segmentRanges('pin/', namespace),
  pin: (name: string, blob: BlobHash) => textKey(`pin/${keySegment(name)}/${hashHex(blob)}`),
};

interface PinJson {
  readonly name: string;
  readonly digest: string;
  readonly kind: PinnedKind;
  readonly added: number;
  readonly bytes?: number | undefined;
}

export function encodePin({ name, blob, kind, addedAt, bytes }: Pin): Uint8Array {
  return encodeJsonRow({ name, digest: formatHash(blob), kind, added: addedAt, bytes } satisfies PinJson);
}

export function decodePin(value: Uint8Array): Pin {
  const { name, digest, kind, added, bytes } = decodeJsonRow(value) as PinJson;
  return { name, blob: parseHash(digest), kind, addedAt: added, bytes };
}
