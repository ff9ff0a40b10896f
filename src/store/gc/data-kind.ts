// What one kind of data declares about itself. `server/data-kinds.ts` is the registry of all kinds; GC, eviction, `rm`, `why`, `du`,
// `scrub`, `fsck`, `backup`, `restore` and `move` are given that registry, and keep no lists of their own.

import type { BlobStore } from '../../base/blob-store.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import type { KeyRecord } from '../../base/key-record-store.js';
import { keyName } from '../../meta/keys.js';
import type { KeyRange, KvStore } from '../../meta/kv.js';
import type { Holder, RootKind } from './root.js';

export type KindName = Holder['kind'] | 'blob' | 'upload' | 'key' | 'alias' | 'account' | 'row';

export interface DataKind {
  readonly name: KindName;
  /** Whether a cache may drop it. What a kind references that is not evictable is never evicted. */
  readonly evictable: boolean;
  /** The prefixes of its rows in the metadata. The longest matching prefix decides the kind of a row. */
  readonly prefixes: readonly string[];
  /** Rows that outlive all items of the kind, or expire. A store that has only such rows counts as empty. */
  readonly incidentalPrefixes?: readonly string[];
  /** Set if a running server takes none of its rows from a restore or a move. */
  readonly staysWithServer?: true;
  /** The rows that reference blobs. */
  roots?(deps: RootDeps): RootKind[];
  /** The blob that a note references, if the note is of this kind. */
  referenceIn?(note: Uint8Array): BlobHash | undefined;
  /** The names of all items. */
  list(store: StoreView): AsyncIterable<string>;
  /** What the item of this name consists of; undefined if there is none. Absent for kinds that are not restored by copying it. */
  select?(store: StoreView, name: string): Promise<Selection | undefined>;
}

export interface RootDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'get'>;
}

/** A server or a backup, as far as it is needed to list what it holds. */
export interface StoreView {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  /** In order of keys. */
  keyRecords(): AsyncIterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>;
  /** The blobs that are no parts. */
  standaloneBlobs(): AsyncIterable<Digest>;
}

export interface Selection {
  /** In the order in which they are written: the row that makes the item visible is the last. */
  readonly rows?: readonly KeyRange[];
  /** Each row is an item of its own, so the rows can be added to others in the same range. */
  readonly isSet?: true;
  readonly keyRecords?: readonly KeyRecord[];
  /** Besides those that the rows reference. */
  readonly blobs?: readonly BlobHash[];
}

export class DataKinds {
  /** Longest first. Without a kind: the state of servers. */
  readonly #byPrefix: readonly (readonly [string, DataKind | undefined])[];

  /** `serverPrefixes`: rows that belong to the running servers, are no data, and mean nothing elsewhere. */
  constructor(
    readonly all: readonly DataKind[],
    serverPrefixes: readonly string[],
  ) {
    this.#byPrefix = [
      ...all.flatMap((kind) => kind.prefixes.map((prefix) => [prefix, kind] as const)),
      ...serverPrefixes.map((prefix) => [prefix, undefined] as const),
    ].sort(([a], [b]) => b.length - a.length);
  }

  /** Undefined for the state of servers. */
  ofRow(key: Uint8Array): DataKind | undefined {
    const text = keyName(key);
    return this.#byPrefix.find(([prefix]) => text.startsWith(prefix))?.[1];
  }

  /** Whether a running server takes the row from a restore or a move. */
  isPortable(key: Uint8Array): boolean {
    const kind = this.ofRow(key);
    return kind !== undefined && !kind.staysWithServer;
  }

  /** Whether a store with this row is in use. */
  isContent(key: Uint8Array): boolean {
    const kind = this.ofRow(key);
    return kind !== undefined && !kind.incidentalPrefixes?.some((prefix) => keyName(key).startsWith(prefix));
  }

  /** The rows that keep blobs from being collected, evicted, and deleted without force. */
  roots(deps: RootDeps): RootKind[] {
    return this.all.flatMap((kind) => (kind.evictable ? [] : (kind.roots?.(deps) ?? [])));
  }

  /** The blob that a note keeps from being collected, and deleted without force. */
  referenceIn(note: Uint8Array): BlobHash | undefined {
    for (const kind of this.all) {
      const blob = kind.referenceIn?.(note);
      if (blob !== undefined) return blob;
    }
    return undefined;
  }
}
