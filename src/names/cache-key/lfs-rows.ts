// The metadata rows of git-lfs objects (docs/reference/formats.md, "git-lfs in the metadata"), one per
// repository and object. Unlike a cache entry, a pushed object may be the only copy, so its row is a GC root.

import { createHash } from 'node:crypto';
import { type BlobHash, type Digest, formatHash, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { keyText, textKey } from '../../meta/keys.js';
import type { KeyValue } from '../../meta/kv.js';
import type { RootKind } from '../../store/gc/root.js';

export interface LfsObject {
  readonly repository: string;
  /** The SHA-256 of the bytes. */
  readonly oid: BlobHash;
  readonly blob: Digest;
}

export const lfsPrefix = 'lfs/';

/** Hashed, because a repository name may exceed the key size limit or be a prefix of another name. */
const prefixOf = (repository: string) =>
  `${lfsPrefix}${createHash('sha256').update(repository).digest('hex').slice(0, 32)}/`;

export const lfsKeys = {
  repository: (repository: string) => textKey(prefixOf(repository)),
  object: (repository: string, oid: BlobHash) => textKey(prefixOf(repository) + hashHex(oid)),
  /** Server state like tokens, which backups and moves leave out. */
  uploaders: (oid: BlobHash) => textKey(`retain/lfs-uploaders/${hashHex(oid)}`),
};

/** Undefined unless the key is that of an object. */
export function decodeLfsKey(key: Uint8Array): { repositoryHash: string; oid: BlobHash } | undefined {
  const match = /^lfs\/([0-9a-f]{32})\/([0-9a-f]{64})$/.exec(keyText(key));
  return match === null ? undefined : { repositoryHash: match[1]!, oid: parseHash(match[2]!) };
}

export function encodeUploaders(uploaders: readonly string[]): Uint8Array {
  return encodeJsonRow({ uploaders });
}

export function decodeUploaders(row: KeyValue | undefined): string[] {
  return row === undefined ? [] : (decodeJsonRow(row.value) as { uploaders: string[] }).uploaders;
}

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

/** Dropping this many trailing hex digits from a key splits a repository into at most 4,096 root groups. */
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
      label: async () => ({ kind: 'lfs_object', name: repository, item: hashHex(oid) }),
    };
  },
};
