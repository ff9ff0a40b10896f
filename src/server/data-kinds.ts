// The registry of everything that a store holds: how each kind of data is listed, what it references, and whether a cache may evict it.
// test/server/data-kinds.system.test.ts runs every operation over every kind here.

import { formatHash, hashHex, parseHash, toHash } from '../base/digest.js';
import { keyText, prefixRange } from '../meta/keys.js';
import type { KeyValue } from '../meta/kv.js';
import { blockRoots } from '../names/block/block-roots.js';
import { blockKeys, decodeBlockVersion } from '../names/block/block-rows.js';
import { decodeCacheKey, isCacheKey } from '../names/cache-key/cache-key.js';
import { decodeLfsLock, lfsLockPrefix } from '../names/cache-key/lfs-locks.js';
import { decodeLfsObject, lfsKeys, lfsPrefix, lfsRoots } from '../names/cache-key/lfs-rows.js';
import { decodeTarget, isUnclassifiedAlias } from '../names/cache-key/target.js';
import { fileRoots, uploadRoots } from '../names/file/file-roots.js';
import { decodeFileRow } from '../names/file/file-rows.js';
import { namespacesPrefix } from '../names/namespace/namespace-catalog.js';
import { pinRoots } from '../names/pin/pin-roots.js';
import { decodePin, pinKeys } from '../names/pin/pin-rows.js';
import { streamRoots } from '../names/stream/stream-roots.js';
import { decodeStream, streamKeys } from '../names/stream/stream-rows.js';
import { deletedNamesPrefix } from '../names/tree/deleted-names.js';
import { decodeTreeName } from '../names/tree/tree-name-rows.js';
import { treeRoots } from '../names/tree/tree-roots.js';
import { claimRoots, claimsPrefix, decodeClaim } from '../savings/claim-rows.js';
import { type DataKind, DataKinds, type StoreView } from '../store/gc/data-kind.js';
import { rootRows } from '../store/gc/root-rows.js';

/**
 * Lists the names of the rows under a prefix, by default the rest of each key. Adjacent rows with the same name are one
 * item.
 */
function listRows(
  prefix: string,
  nameOf = ({ key }: KeyValue): string | undefined => keyText(key).slice(prefix.length),
) {
  return async function* ({ kv }: StoreView): AsyncGenerator<string> {
    let previous: string | undefined;
    for await (const rows of rootRows(kv, prefix)) {
      for (const name of rows.map(nameOf)) {
        if (name !== undefined && name !== previous) yield name;
        previous = name;
      }
    }
  };
}

const hashIn = (text: string) => (/^(blake3:)?[0-9a-f]{64}$/.test(text) ? parseHash(text) : undefined);

const blob: DataKind = {
  name: 'blob',
  evictable: true,
  prefixes: [],
  async *list(store) {
    for await (const { hash } of store.standaloneBlobs()) yield formatHash(hash);
  },
  async select(_store, name) {
    const hash = hashIn(name);
    return hash && { blobs: [hash] };
  },
};

const file: DataKind = {
  name: 'file',
  evictable: false,
  prefixes: ['file/'],
  incidentalPrefixes: ['file/count/', 'file/deleted/number/'],
  roots: (deps) => [fileRoots(deps)],
  list: listRows('file/name/', ({ value }) => decodeFileRow(value).name),
};

const upload: DataKind = {
  name: 'upload',
  evictable: false,
  prefixes: ['upload/'],
  incidentalPrefixes: ['upload/'],
  roots: uploadRoots,
  list: listRows('upload/session/'),
};

const tree: DataKind = {
  name: 'tree',
  evictable: false,
  prefixes: ['tree/'],
  incidentalPrefixes: [deletedNamesPrefix],
  roots: ({ store }) => [treeRoots(store)],
  list: listRows('tree/name/', ({ value }) => decodeTreeName(value).latest.name),
};

const pin: DataKind = {
  name: 'pin',
  evictable: false,
  prefixes: ['pin/'],
  roots: ({ store }) => [pinRoots(store)],
  list: listRows('pin/', ({ value }) => decodePin(value).name),
  select: async (_store, name) => ({ rows: [prefixRange(pinKeys.named(name))], isSet: true }),
};

const blocks: DataKind = {
  name: 'blocks',
  evictable: false,
  prefixes: ['block/'],
  roots: ({ store }) => [blockRoots(store)],
  list: listRows(keyText(blockKeys.files()), ({ value }) => `${decodeBlockVersion(value).ino}`),
  async select(_store, name) {
    if (!/^\d{1,20}$/.test(name)) return undefined;
    return { rows: [prefixRange(blockKeys.versions(BigInt(name))), { start: blockKeys.file(BigInt(name)) }] };
  },
};

const stream: DataKind = {
  name: 'stream',
  evictable: false,
  prefixes: ['stream/'],
  roots: streamRoots,
  list: listRows('stream/key/'),
  async select({ kv }, name) {
    const row = await kv.get(streamKeys.stream(name));
    if (row === undefined) return undefined;
    const { id } = decodeStream(row.value);
    return { rows: [prefixRange(streamKeys.pieces(id)), { start: streamKeys.tail(id) }, { start: row.key }] };
  },
};

const lfs: DataKind = {
  name: 'lfs',
  evictable: false,
  prefixes: [lfsPrefix],
  roots: () => [lfsRoots],
  list: listRows(lfsPrefix, ({ value }) => {
    const { repository, oid } = decodeLfsObject(value);
    return `${repository}/${hashHex(oid)}`;
  }),
  // Selects one object, or a whole repository. The gateway recreates a missing alias from the row.
  async select(_store, name) {
    const [, repository, oid] = /^(.+)\/([0-9a-f]{64})$/.exec(name) ?? [];
    const isOne = repository !== undefined && oid !== undefined;
    const range = isOne ? { start: lfsKeys.object(repository, parseHash(oid)) } : prefixRange(lfsKeys.repository(name));
    return { rows: [range], isSet: true };
  },
};

/** A file lock of git-lfs. */
const lock: DataKind = {
  name: 'lock',
  evictable: false,
  prefixes: [lfsLockPrefix],
  list: listRows(lfsLockPrefix, ({ value }) => {
    const { repository, path } = decodeLfsLock(value);
    return `${repository}:${path}`;
  }),
};

const key: DataKind = {
  name: 'key',
  evictable: true,
  prefixes: [],
  referenceIn: (value) => decodeCacheKey(value)?.blob?.hash,
  async *list(store) {
    for await (const { value } of store.keyRecords()) {
      const cacheKey = decodeCacheKey(value);
      if (cacheKey?.blob !== undefined) yield `${cacheKey.namespace}/${cacheKey.key}`;
    }
  },
};

/** An alias references nothing: its blob is a standalone blob. */
const alias: DataKind = {
  name: 'alias',
  evictable: true,
  prefixes: [],
  unclassifiedIn: (value) => (isUnclassifiedAlias(value) ? decodeTarget(value).hash : undefined),
  async *list(store) {
    for await (const record of store.keyRecords())
      if (!isCacheKey(record.value.length)) yield hashHex(toHash(record.key));
  },
  async select(store, name) {
    const hash = hashIn(name);
    if (hash === undefined) return undefined;
    for await (const record of store.keyRecords()) {
      if (Buffer.compare(record.key, hash) !== 0 || isCacheKey(record.value.length)) continue;
      return { keyRecords: [{ key: hash, bytes: record.value }], blobs: [decodeTarget(record.value).hash] };
    }
    return undefined;
  },
};

/** The chunks of blobs that the server has cut. Their claims are server state: the receiver of a copy writes its own. */
const chunks: DataKind = {
  name: 'chunks',
  evictable: false,
  isDerived: true,
  prefixes: [],
  roots: (deps) => [claimRoots(deps)],
  list: listRows(claimsPrefix, (item) => formatHash(decodeClaim(item).blob)),
};

/** The fallback, quota and other settings of a namespace. */
const namespace: DataKind = {
  name: 'namespace',
  evictable: false,
  prefixes: [namespacesPrefix],
  list: listRows(namespacesPrefix),
};

/** Names, roles, grants and password hashes. Logins, tokens and their signing key are server state, and belong to no kind. */
const account: DataKind = {
  name: 'account',
  evictable: false,
  prefixes: ['auth/account/'],
  staysWithServer: true,
  list: listRows('auth/account/'),
};

/** Any other row, written by `cairn meta put` or by a later release. */
const row: DataKind = {
  name: 'row',
  evictable: false,
  prefixes: [''],
  list: listRows('', (item) => (dataKinds.ofRow(item.key) === row ? keyText(item.key) : undefined)),
};

export const dataKinds: DataKinds = new DataKinds(
  [blob, file, upload, tree, pin, blocks, stream, lfs, lock, key, alias, chunks, namespace, account, row],
  ['auth/', 'bucket/', 'cluster/', 'retain/'],
);
