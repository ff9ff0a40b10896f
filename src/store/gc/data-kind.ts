// The declaration of a kind of data. `server/data-kinds.ts` is the registry of all kinds. GC, eviction, `rm`, `why`,
// `du`, `scrub`, `fsck`, `backup`, `restore` and `move` all work from that registry, and keep no lists of their own.

import type { BlobHash, Digest } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import { keyName } from '../../meta/keys.js';
import type { KeyRange, KvStore } from '../../meta/kv.js';
import type { Holder, RootKind } from './root.js';

export type KindName =
  Holder['kind'] | 'blob' | 'upload' | 'lock' | 'key' | 'alias' | 'chunks' | 'namespace' | 'account' | 'row';

export interface DataKind {
  readonly name: KindName;
  /** Whether a cache may evict it. Blobs that a non-evictable kind references are never evicted. */
  readonly evictable: boolean;
  /** The prefixes of its rows in the metadata. The longest matching prefix decides the kind of a row. */
  readonly prefixes: readonly string[];
  /** Rows that outlive all items of the kind, or expire. A store that has only such rows counts as empty. */
  readonly incidentalPrefixes?: readonly string[];
  /** Set if a running server does not import the kind's rows during a restore or a move. */
  readonly staysWithServer?: true;
  /** Set if the server derives the kind from other data, so that backups and moves leave it out. */
  readonly isDerived?: true;
  roots?(deps: RootDeps): RootKind[];
  /** The blob that a key record references, if the record is of this kind. */
  referenceIn?(keyRecord: Uint8Array): BlobHash | undefined;
  /** The blob that a key record keeps from eviction until the operator allows that, if the record is of this kind. */
  unclassifiedIn?(keyRecord: Uint8Array): BlobHash | undefined;
  list(store: StoreView): AsyncIterable<string>;
  /** The named item's contents; undefined if it does not exist. Absent for kinds not restored by copying. */
  select?(store: StoreView, name: string): Promise<Selection | undefined>;
}

export interface RootDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'get'>;
}

/** A read-only view of a server or a backup, for listing its contents. */
export interface StoreView {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  /** In key order. */
  keyRecords(): AsyncIterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>;
  standaloneBlobs(): AsyncIterable<Digest>;
}

export interface Selection {
  /** In write order: the row that makes the item visible comes last. */
  readonly rows?: readonly KeyRange[];
  /** Each row is a separate item, so the rows can be merged with existing ones in the same range. */
  readonly isSet?: true;
  readonly keyRecords?: readonly KeyRecord[];
  /** Blobs in addition to those that the rows reference. */
  readonly blobs?: readonly BlobHash[];
}

export class DataKinds {
  /** Longest prefix first. The kind is undefined for server state. */
  readonly #byPrefix: readonly (readonly [string, DataKind | undefined])[];

  /** `serverPrefixes` are the prefixes of server state: rows that are not user data, and are meaningless elsewhere. */
  constructor(
    readonly all: readonly DataKind[],
    serverPrefixes: readonly string[],
  ) {
    this.#byPrefix = [
      ...all.flatMap((kind) => kind.prefixes.map((prefix) => [prefix, kind] as const)),
      ...serverPrefixes.map((prefix) => [prefix, undefined] as const),
    ].sort(([a], [b]) => b.length - a.length);
  }

  /** Undefined for server state. */
  ofRow(key: Uint8Array): DataKind | undefined {
    const text = keyName(key);
    return this.#byPrefix.find(([prefix]) => text.startsWith(prefix))?.[1];
  }

  /** Whether a running server imports the row during a restore or a move. */
  isPortable(key: Uint8Array): boolean {
    const kind = this.ofRow(key);
    return kind !== undefined && !kind.staysWithServer;
  }

  /** Whether the row makes a store non-empty. */
  isContent(key: Uint8Array): boolean {
    const kind = this.ofRow(key);
    return kind !== undefined && !kind.incidentalPrefixes?.some((prefix) => keyName(key).startsWith(prefix));
  }

  /** The prefixes of the rows that clients write to protect blobs. */
  get namePrefixes(): readonly string[] {
    return this.all.flatMap(({ roots, isDerived, prefixes }) => (roots === undefined || isDerived ? [] : prefixes));
  }

  /** The GC roots: rows that protect blobs from GC, eviction and unforced deletes. */
  roots(deps: RootDeps, isWanted: (kind: DataKind) => boolean = () => true): RootKind[] {
    return this.all.filter((kind) => !kind.evictable && isWanted(kind)).flatMap((kind) => kind.roots?.(deps) ?? []);
  }

  /** The blob that a key record protects from GC and unforced deletes. */
  referenceIn(keyRecord: Uint8Array): BlobHash | undefined {
    for (const kind of this.all) {
      const blob = kind.referenceIn?.(keyRecord);
      if (blob !== undefined) return blob;
    }
    return undefined;
  }
}
