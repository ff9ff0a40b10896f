// The rows of git-lfs objects in the metadata (docs/FORMATS.md, "git-lfs objects in the metadata"), one for each object of each
// repository. A pushed object has no other copy, so its row is a root.

import { createHash } from 'node:crypto';
import { type BlobHash, type Digest, formatHash, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { RootKind } from '../../store/gc/root.js';

export interface LfsObject {
  readonly repository: string;
  /** The SHA-256 of the bytes. */
  readonly oid: BlobHash;
  readonly blob: Digest;
}

export const lfsPrefix = 'lfs/';

/** A repository's name may be longer than a key, and may begin with the name of another. */
const prefixOf = (repository: string) =>
  `${lfsPrefix}${createHash('sha256').update(repository).digest('hex').slice(0, 32)}/`;

export const lfsKeys = {
  repository: (repository: string) => textKey(prefixOf(repository)),
  object: (repository: string, oid: BlobHash) => textKey(prefixOf(repository) + hashHex(oid)),
};

interface LfsJson {
  readonly repository: string;
  readonly oid: string;
  readonly digest: string;
  readonly size: number;
}

export function encodeLfsObject({ repository, oid, blob }: LfsObject): Uint8Array {
  const row: LfsJson = { repository, oid: hashHex(oid), digest: formatHash(blob.hash), size: blob.size };
  return encodeJsonRow(row);
}

export function decodeLfsObject(value: Uint8Array): LfsObject {
  const { repository, oid, digest, size } = decodeJsonRow(value) as LfsJson;
  return { repository, oid: parseHash(oid), blob: toDigest(parseHash(digest), size) };
}

/** The last hex digits of a key, which differ within a group: a repository has up to 4,096 groups. */
const groupDigits = 61;

export const lfsRoots: RootKind = {
  prefix: lfsPrefix,
  groupOf: (key) => key.slice(0, -groupDigits),
  holder({ value }) {
    const { repository } = decodeLfsObject(value);
    return { kind: 'lfs', id: repository, name: async () => repository };
  },
  root({ value }) {
    const { repository, oid, blob } = decodeLfsObject(value);
    return {
      async mark(marks) {
        marks.add(blob.hash, blob.size);
        return true;
      },
      describe: async () => `the git-lfs object ${hashHex(oid)} of ${JSON.stringify(repository)}`,
    };
  },
};
