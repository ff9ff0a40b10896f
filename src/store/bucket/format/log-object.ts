// The format of log objects, each written by one commit or one pack (docs/reference/formats.md). An object is a
// sequence of records (see `lib/log/record.ts`), salted with its name. The first record is the table of contents. It
// lists all other records and the entries that have none, such as deletions, so a node that follows the log reads only
// that record. Its version 1 is a subset of version 2, without compressed blobs, chunked blobs and shared chunks.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { Collectable } from '../../../base/store/blob-store.js';
import { verifyBlocks } from '../../../lib/log/block-checksums.js';
import {
  checksumOfSalt,
  decodeRecordHeader,
  encodeRecordHead,
  headIsValid,
  type NewRecord,
  recordBytes,
  recordHeadBytes,
  recordHeaderBytes,
} from '../../../lib/log/record.js';
import { type Encoding, encodings, storedUnit } from '../../cas/rows/table-slot.js';

/** One entry in a table of contents, about a blob or a key record. */
export type Entry =
  | {
      /** `large`: the record only points to a large object. `keyRecord`: the hash is the record's key. */
      readonly kind: 'packed' | 'large' | 'keyRecord';
      readonly hash: BlobHash;
      readonly size: number;
      readonly collectable: Collectable | undefined;
      readonly encoding?: Encoding | undefined;
      /** As in `BlobRow`. */
      readonly storedSize?: number | undefined;
      /** In commits: the record is another form of a blob that exists, and no client has written it. */
      readonly isConversion?: true | undefined;
      /** The record's offset in the object. */
      readonly offset: number;
    }
  | {
      readonly kind: 'deleted';
      readonly hash: BlobHash;
      /** In packs: the last revision that the deleting node had applied. */
      readonly knowing?: number | undefined;
    }
  /** Marks the copy at this location as damaged. */
  | { readonly kind: 'damaged'; readonly hash: BlobHash; readonly object: string; readonly offset: number }
  /**
   * In packs: the current flags of a blob stored in another object. Replaces the entries that had set them. In commits
   * only its hint has an effect.
   */
  | {
      readonly kind: 'elsewhere';
      readonly hash: BlobHash;
      readonly collectable: Collectable | undefined;
      readonly damaged: true | undefined;
      readonly encoding?: 'incompressible' | undefined;
    };

/** An entry that has a record in the object. */
export type PlacedEntry = Extract<Entry, { readonly size: number }>;

type Unplaced<T> = T extends PlacedEntry ? Omit<T, 'offset'> : T;

export interface LogItem {
  readonly entry: Unplaced<Entry>;
  /** Present for a blob or a key record. */
  readonly record?: NewRecord | undefined;
}

/** An item that stores a blob. */
export interface BlobItem extends LogItem {
  readonly entry: Unplaced<PlacedEntry>;
  readonly record: NewRecord;
}

export interface ObjectHead {
  /** The last revision that the writer had applied. A pack holds its blobs as of that revision. */
  readonly revision: number;
  /** The objects that a pack replaces; empty for a commit. */
  readonly replaces: readonly string[];
}

export interface EncodedObject {
  readonly bytes: Uint8Array;
  /** The first record: the table of contents. */
  readonly contents: Uint8Array;
}

const contentsType = 8;
const [plainVersion, encodedVersion] = [1, 2];
const metaBytes = 16;
export const entryBytes = 48;
const kinds: readonly Entry['kind'][] = ['packed', 'large', 'deleted', 'damaged', 'elsewhere', 'keyRecord'];
const placedKinds: readonly (Entry['kind'] | undefined)[] = ['packed', 'large', 'keyRecord'];
const collectableFlag = 1;
const damagedFlag = 2;
const chunkFlag = 4;
const conversionFlag = 8;
const encodingShift = 4;

export function isPlaced(entry: Entry): entry is PlacedEntry {
  return 'size' in entry;
}

function flagsOf(entry: LogItem['entry']): number {
  if (!('collectable' in entry)) return 0;
  return (
    (entry.collectable ? collectableFlag : 0) |
    (entry.collectable === 'chunk' ? chunkFlag : 0) |
    (entry.kind === 'elsewhere' ? (entry.damaged ? damagedFlag : 0) : entry.isConversion ? conversionFlag : 0) |
    (encodings.indexOf(entry.encoding) << encodingShift)
  );
}

export function hintOf(encoding: Encoding | undefined): 'incompressible' | undefined {
  return encoding === 'incompressible' ? encoding : undefined;
}

/** The initial value of the checksums of an object's records. */
export function objectChecksum(name: string): number {
  return checksumOfSalt(Buffer.from(name));
}

/** Bytes that an item adds to its object. */
export function itemBytes({ record }: LogItem): number {
  return entryBytes + (record === undefined ? 0 : recordBytes(record.meta.length, record.payload.length));
}

export function encodeLogObject(name: string, head: ObjectHead, items: readonly LogItem[]): EncodedObject {
  // The entries are followed by object names: the replaced objects, then those with damaged copies.
  const names = [...head.replaces];
  const indexOf = (object: string): number => {
    const at = names.indexOf(object);
    return at >= 0 ? at : names.push(object) - 1;
  };
  for (const { entry } of items) if (entry.kind === 'damaged') indexOf(entry.object);
  const namesText = Buffer.from(names.join('\n'));
  const payload = Buffer.alloc(entryBytes * items.length + namesText.length);
  payload.set(namesText, entryBytes * items.length);
  const contentsBytes = recordBytes(metaBytes, payload.length);

  let end = contentsBytes;
  const offsets = new Uint32Array(items.length);
  // Key records come first, so that one request fetches them without the blobs.
  for (const isKey of [true, false]) {
    for (const [i, { entry, record }] of items.entries()) {
      if ((entry.kind === 'keyRecord') !== isKey) continue;
      offsets[i] = end;
      if (record !== undefined) end += recordBytes(record.meta.length, record.payload.length);
    }
  }
  for (const [i, { entry }] of items.entries()) {
    const at = entryBytes * i;
    payload.set(entry.hash, at);
    payload[at + 38] = kinds.indexOf(entry.kind);
    payload[at + 39] = flagsOf(entry);
    const number = entry.kind === 'deleted' ? entry.knowing : 'size' in entry ? entry.size : undefined;
    payload.writeUIntLE(number ?? 0, at + 32, 6);
    payload.writeUInt32LE(entry.kind === 'damaged' ? entry.offset : offsets[i]!, at + 40);
    if (entry.kind === 'damaged') payload.writeUInt32LE(indexOf(entry.object), at + 44);
    if ('size' in entry && entry.storedSize) payload.writeUInt32LE(entry.storedSize / storedUnit(entry.size), at + 44);
  }
  const meta = Buffer.alloc(metaBytes);
  meta.writeBigUInt64LE(BigInt(head.revision), 0);
  meta.writeUInt32LE(items.length, 8);
  meta.writeUInt32LE(head.replaces.length, 12);

  const bytes = new Uint8Array(end);
  const view = new DataView(bytes.buffer);
  const checksum = objectChecksum(name);
  const put = (record: NewRecord, offset: number) => {
    encodeRecordHead(view, offset, record, checksum, offset);
    bytes.set(record.payload, offset + recordHeadBytes(record.meta.length, record.payload.length));
  };
  put({ type: contentsType, version: encodedVersion, meta, payload }, 0);
  for (const [i, { record }] of items.entries()) if (record !== undefined) put(record, offsets[i]!);
  return { bytes, contents: bytes.subarray(0, contentsBytes) };
}

/** The length of the table of contents, given the object's first bytes. Throws `corrupt` if they are not its header. */
export function contentsBytesOf(name: string, start: Uint8Array): number {
  const header = decodeRecordHeader(start, 0);
  if (header?.type === contentsType) return recordBytes(header.metaBytes, header.payloadBytes);
  throw new CairnError('corrupt', `${name} does not start with a valid table of contents`);
}

/** The decoded table of contents of a log object. */
export class Contents implements ObjectHead {
  readonly revision: number;
  readonly replaces: readonly string[];
  readonly count: number;
  /** Begins with the entries. */
  readonly encodedEntries: Buffer;
  /** The objects that this one replaces, and those that its damage entries refer to. */
  readonly names: readonly string[];

  /** `bytes` is a prefix of the object. Throws `corrupt` unless it contains an intact first record. */
  constructor(name: string, bytes: Uint8Array) {
    const header = decodeRecordHeader(bytes, 0);
    const headBytes = header && recordHeadBytes(header.metaBytes, header.payloadBytes);
    if (
      header?.type !== contentsType ||
      header.metaBytes !== metaBytes ||
      headBytes === undefined ||
      bytes.length < headBytes + header.payloadBytes ||
      !headIsValid(bytes.subarray(0, headBytes), objectChecksum(name), 0)
    ) {
      throw new CairnError('corrupt', `${name} does not start with a valid table of contents`);
    }
    if (header.version !== plainVersion && header.version !== encodedVersion) {
      throw new CairnError('failed_precondition', `${name} was written by a newer Cairn`);
    }
    const payload = bytes.subarray(headBytes, headBytes + header.payloadBytes);
    verifyBlocks(payload, bytes.subarray(recordHeaderBytes + metaBytes, headBytes), name);
    const meta = Buffer.from(bytes.buffer, bytes.byteOffset + recordHeaderBytes, metaBytes);
    this.revision = Number(meta.readBigUInt64LE(0));
    this.count = meta.readUInt32LE(8);
    this.encodedEntries = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength);
    const names = this.encodedEntries.toString('utf8', entryBytes * this.count);
    this.names = names === '' ? [] : names.split('\n');
    this.replaces = this.names.slice(0, meta.readUInt32LE(12));
  }

  /** The number of entries without a record in this object (`deleted`, `damaged` and `elsewhere`). */
  get recordlessCount(): number {
    let count = 0;
    for (let i = 0; i < this.count; i++) {
      if (!placedKinds.includes(kinds[this.encodedEntries[entryBytes * i + 38]!])) count++;
    }
    return count;
  }

  /** Such entries cannot be decoded without `names`. */
  get hasDamageEntries(): boolean {
    return this.names.length > this.replaces.length;
  }

  hashes(): BlobHash[] {
    return Array.from(this.entries(), ({ hash }) => hash);
  }

  *entries(): Generator<Entry> {
    for (let i = 0; i < this.count; i++) yield decodeEntry(this.encodedEntries, entryBytes * i, this.names);
  }
}

/** `names` are those of the entry's table of contents. */
export function decodeEntry(bytes: Buffer, at: number, names: readonly string[]): Entry {
  // Copied, so that a retained hash does not pin the whole payload.
  const hash = toHash(new Uint8Array(bytes.subarray(at, at + hashLength)));
  const kind = kinds[bytes[at + 38]!];
  const flags = bytes[at + 39]!;
  const collectable = (flags & chunkFlag) !== 0 ? 'chunk' : (flags & collectableFlag) !== 0 || undefined;
  const encoding = encodings[(flags >>> encodingShift) & 3];
  const offset = bytes.readUInt32LE(at + 40);
  switch (kind) {
    case 'packed':
    case 'large':
    case 'keyRecord': {
      const size = bytes.readUIntLE(at + 32, 6);
      const storedSize = encoding === 'compressed' ? bytes.readUInt32LE(at + 44) * storedUnit(size) : undefined;
      const isConversion = (flags & conversionFlag) !== 0 || undefined;
      return { kind, hash, size, collectable, encoding, storedSize, isConversion, offset };
    }
    case 'deleted':
      return { kind, hash, knowing: bytes.readUIntLE(at + 32, 6) || undefined };
    case 'damaged':
      return { kind, hash, object: names[bytes.readUInt32LE(at + 44)] ?? '', offset };
    case 'elsewhere':
      return {
        kind,
        hash,
        collectable,
        damaged: (flags & damagedFlag) !== 0 || undefined,
        encoding: hintOf(encoding),
      };
    default:
      throw new CairnError('failed_precondition', 'a log object has an entry that only a newer Cairn can read');
  }
}
