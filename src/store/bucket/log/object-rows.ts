// Which blobs there are, and in which object each lies, by what the objects of the log say in their order. Every node gives the
// objects numbers of its own, which stand in the rows of its catalog. All nodes that have seen the same objects have the same rows,
// also one that has only met the packs that took the place of older objects: where those say how a blob was, that counts.

import { type BlobHash, type Digest, toDigest } from '../../../base/digest.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { Catalog } from '../../cas/rows/catalog.js';
import type { ObjectRow } from '../format/commit-log-rows.js';
import { type Contents, type Entry, isPlaced, type PlacedEntry } from '../format/log-object.js';

export interface LogObject {
  readonly name: string;
  readonly number: number;
  readonly bytes: number;
  /** Of its first record. */
  readonly contentsBytes: number;
  readonly entriesCount: number;
  /** See `Contents`. */
  readonly remarksCount: number;
  /** Where it stands in the order: the revision that added it, or, for a pack, as of which it has its blobs. */
  readonly position: number;
  readonly isPack: boolean;
}

export class ObjectRows {
  readonly catalog: Catalog;
  readonly #byNumber = new Map<number, LogObject>();
  readonly #byName = new Map<string, LogObject>();
  /** Told of each blob that was stored for its own sake, on whichever node. */
  readonly #onStored: (stored: Digest) => void;
  /** The same for notes, by their keys. */
  readonly #onNoted: (noted: Digest) => void;
  #lastNumber = 0;
  /** Up to this revision the rows were known before the node has started. */
  readonly #knownTo: number;
  /** Numbers of objects that were known then, and are not named any more. */
  readonly #gone = new Set<number>();
  /** Numbers of packs that have blobs as they were before that revision. */
  readonly #oldPacks = new Set<number>();

  /** `known`: what the catalog has already. */
  constructor(
    catalog: Catalog,
    { onStored, onNoted }: { onStored(stored: Digest): void; onNoted(noted: Digest): void },
    known: { readonly objects: readonly LogObject[]; readonly revision: number } = { objects: [], revision: -1 },
  ) {
    this.catalog = catalog;
    this.#onStored = onStored;
    this.#onNoted = onNoted;
    this.#knownTo = known.revision;
    for (const object of known.objects) {
      this.#byName.set(object.name, object);
      this.#byNumber.set(object.number, object);
      this.#lastNumber = Math.max(this.#lastNumber, object.number);
    }
  }

  /** Those that the metadata names, in no order. */
  objects(): Iterable<LogObject> {
    return this.#byName.values();
  }

  has(name: string): boolean {
    return this.#byName.has(name);
  }

  /** Undefined for an object whose place another has taken. */
  object(number: number): LogObject | undefined {
    return this.#byNumber.get(number);
  }

  /**
   * Follows a commit. Calls back for each of its entries, in their order: whether the blob was there before, as the writer would have
   * it, or was there to be deleted.
   */
  commit(row: ObjectRow, revision: number, contents: Contents, onEntry: (wasThere: boolean) => void = () => {}): void {
    const { number } = this.#add(row, revision, contents);
    for (const entry of contents.entries()) onEntry(this.#follow(number, entry));
  }

  #follow(number: number, entry: Entry): boolean {
    const { catalog } = this;
    const { hash } = entry;
    const row = this.#find(hash);
    switch (entry.kind) {
      case 'packed':
      case 'own': {
        const isKept = row !== undefined && !row.damaged && !row.collectable;
        const isThere = isKept || (row !== undefined && !row.damaged && entry.collectable === true);
        // Another node may have stored it for its own sake just before. It stays that.
        const collectable = isKept ? undefined : entry.collectable;
        catalog.place(hash, rowOf(number, entry, collectable));
        if (!collectable) this.#onStored(toDigest(hash, entry.size));
        return isThere;
      }
      case 'note':
        this.#note(number, entry);
        return row !== undefined;
      case 'deleted':
        catalog.drop(hash);
        return row !== undefined;
      case 'damaged': {
        const object = this.#byName.get(entry.object);
        return object !== undefined && catalog.markDamaged(hash, { segment: object.number, offset: entry.offset });
      }
      case 'elsewhere':
        return row !== undefined;
    }
  }

  #note(number: number, entry: PlacedEntry): void {
    this.catalog.place(entry.hash, rowOf(number, entry, undefined));
    this.#onNoted(toDigest(entry.hash, entry.size));
  }

  /** A row into an object that is gone says nothing: packs tell where the blob is now, unless it was deleted. */
  #find(hash: BlobHash): BlobRow | undefined {
    const row = this.catalog.find(hash);
    return row !== undefined && this.#gone.has(row.segment) ? undefined : row;
  }

  /** Follows a pack: blobs that still lie in the objects whose place it takes lie there from now on. */
  pack(row: ObjectRow, contents: Contents): void {
    const { number } = this.#add(row, contents.revision, contents);
    const replaced = new Set(contents.replaces.map((name) => this.#byName.get(name)?.number));
    for (const entry of contents.entries()) {
      if (!isPlaced(entry)) continue;
      const { segment, collectable } = this.catalog.find(entry.hash) ?? {};
      if (replaced.has(segment)) this.catalog.place(entry.hash, rowOf(number, entry, collectable));
    }
  }

  /** Of the objects that were known before the start, only these are still named. To be called before `load`. */
  beginLoading(named: ReadonlySet<string>): void {
    for (const { name, number } of this.#byName.values()) if (!named.has(name)) this.#gone.add(number);
  }

  /** While a node starts, and meets the objects that it does not know in the order of their positions: each pack after what it has gathered. */
  load(row: ObjectRow, position: number, contents: Contents): void {
    if (row.packedAt === undefined) {
      this.commit(row, position, contents);
      return;
    }
    const { number } = this.#add(row, position, contents);
    if (position <= this.#knownTo) {
      this.#moveTo(number, contents);
      return;
    }
    for (const entry of contents.entries()) {
      if (entry.kind === 'note') {
        this.#note(number, entry);
      } else if (isPlaced(entry)) {
        this.catalog.place(entry.hash, rowOf(number, entry, entry.collectable));
      } else if (entry.kind === 'elsewhere') {
        const found = this.#find(entry.hash);
        if (found !== undefined)
          this.catalog.place(entry.hash, { ...found, collectable: entry.collectable, damaged: entry.damaged });
      } else {
        this.#follow(number, entry);
      }
    }
  }

  /** What has changed since the pack was made is known already. It only tells where blobs are now whose objects are gone. */
  #moveTo(number: number, contents: Contents): void {
    for (const entry of contents.entries()) {
      if (!isPlaced(entry)) continue;
      const { segment = 0, collectable } = this.catalog.find(entry.hash) ?? {};
      if (this.#gone.has(segment) || this.#oldPacks.has(segment)) {
        this.catalog.place(entry.hash, rowOf(number, entry, collectable));
      }
    }
    this.#oldPacks.add(number);
  }

  /** To be called after `load`. Blobs that seem to be in objects which are gone were deleted since the rows were known. */
  async endLoading(): Promise<void> {
    const { catalog } = this;
    if ([...this.#gone].some((number) => catalog.usage.blobBytes(number) > 0)) {
      await catalog.flush();
      await catalog.dropRowsInto((segment) => this.#gone.has(segment));
    }
    for (const number of this.#gone) this.remove(this.#byNumber.get(number)!.name);
    this.#gone.clear();
  }

  /** The metadata does not name the object any more. */
  remove(name: string): void {
    const object = this.#byName.get(name);
    if (object === undefined) return;
    this.#byName.delete(name);
    this.#byNumber.delete(object.number);
    this.catalog.usage.forget(object.number);
  }

  #add({ name, bytes, contentsBytes, packedAt }: ObjectRow, position: number, contents: Contents): LogObject {
    const isPack = packedAt !== undefined;
    const { count: entriesCount, remarksCount } = contents;
    const number = ++this.#lastNumber;
    const object = { name, number, bytes, contentsBytes, entriesCount, remarksCount, position, isPack };
    this.#byName.set(name, object);
    this.#byNumber.set(object.number, object);
    return object;
  }

  /**
   * What the entry of a blob that is written as a part must say: a part that repairs a damaged standalone blob leaves it standalone.
   * The writer decides this, so that every node, every release and a rebuild read the same from the log.
   */
  staysPart(hash: BlobHash): true | undefined {
    const row = this.catalog.find(hash);
    return row?.damaged !== true || row.collectable === true || undefined;
  }

  /** Whether the blob's row is this one still. */
  isAt(hash: BlobHash, { segment, offset }: BlobRow): boolean {
    const row = this.catalog.find(hash);
    return row?.segment === segment && row.offset === offset;
  }
}

function rowOf(number: number, { size, offset, kind }: PlacedEntry, collectable: true | undefined): BlobRow {
  return { size, segment: number, offset, large: kind === 'own', collectable, note: kind === 'note' || undefined };
}
