// Objects of the log: what one commit has written, or one pack has gathered. An object is a run of the log's records (see
// `log/record.ts`), with its own name as their salt. The first record lists all others, and what has no record of its own, such
// as deletions: so whoever follows the log reads no more than that. `docs/FORMATS.md` has the bytes.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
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

/** What one object says about one blob, or note. */
export type Entry =
  | {
      /** `own`: the record only refers to an object that holds this blob alone. `note`: the hash is the key of a note. */
      readonly kind: 'packed' | 'own' | 'note';
      readonly hash: BlobHash;
      readonly size: number;
      readonly collectable: true | undefined;
      /** Where the record begins. */
      readonly offset: number;
    }
  | {
      readonly kind: 'deleted';
      readonly hash: BlobHash;
      /** In packs: up to which revision the order was known to whoever has deleted the blob. */
      readonly knowing?: number | undefined;
    }
  /** The copy at this place is damaged. */
  | { readonly kind: 'damaged'; readonly hash: BlobHash; readonly object: string; readonly offset: number }
  /** In packs: the blob lies elsewhere, and is this. Earlier entries, which have said it, are gone. */
  | {
      readonly kind: 'elsewhere';
      readonly hash: BlobHash;
      readonly collectable: true | undefined;
      readonly damaged: true | undefined;
    };

/** One with a record of its own. */
export type PlacedEntry = Extract<Entry, { readonly size: number }>;

type Unplaced<T> = T extends PlacedEntry ? Omit<T, 'offset'> : T;

export interface LogItem {
  readonly entry: Unplaced<Entry>;
  /** Of a blob, or a note. */
  readonly record?: NewRecord | undefined;
}

export interface ObjectHead {
  /** The writer knew all changes up to this revision. Of a pack: it has the blobs as they were then. */
  readonly revision: number;
  /** Objects whose place it takes; none for a commit. */
  readonly replaces: readonly string[];
}

export interface EncodedObject {
  readonly bytes: Uint8Array;
  /** The first record. */
  readonly contents: Uint8Array;
}

const contentsType = 8;
const contentsVersion = 1;
const metaBytes = 16;
const entryBytes = 48;
const kinds: readonly Entry['kind'][] = ['packed', 'own', 'deleted', 'damaged', 'elsewhere', 'note'];
const placedKinds: readonly (Entry['kind'] | undefined)[] = ['packed', 'own', 'note'];
const partFlag = 1;
const damagedFlag = 2;

export function isPlaced(entry: Entry): entry is PlacedEntry {
  return 'size' in entry;
}

/** What the checksums of an object's records are continued from. */
export function objectChecksum(name: string): number {
  return checksumOfSalt(Buffer.from(name));
}

/** Bytes that an item adds to its object. */
export function itemBytes({ record }: LogItem): number {
  return entryBytes + (record === undefined ? 0 : recordBytes(record.meta.length, record.payload.length));
}

export function encodeLogObject(name: string, head: ObjectHead, items: readonly LogItem[]): EncodedObject {
  // Behind the entries stand the names of objects: those that it replaces, and those with damaged copies.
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
  const offsets = items.map(({ record }) => {
    const offset = end;
    if (record !== undefined) end += recordBytes(record.meta.length, record.payload.length);
    return offset;
  });
  for (const [i, { entry }] of items.entries()) {
    const at = entryBytes * i;
    payload.set(entry.hash, at);
    payload[at + 38] = kinds.indexOf(entry.kind);
    payload[at + 39] =
      ('collectable' in entry && entry.collectable ? partFlag : 0) |
      (entry.kind === 'elsewhere' && entry.damaged ? damagedFlag : 0);
    const number = entry.kind === 'deleted' ? entry.knowing : 'size' in entry ? entry.size : undefined;
    payload.writeUIntLE(number ?? 0, at + 32, 6);
    payload.writeUInt32LE(entry.kind === 'damaged' ? entry.offset : offsets[i]!, at + 40);
    if (entry.kind === 'damaged') payload.writeUInt32LE(indexOf(entry.object), at + 44);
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
  put({ type: contentsType, version: contentsVersion, meta, payload }, 0);
  for (const [i, { record }] of items.entries()) if (record !== undefined) put(record, offsets[i]!);
  return { bytes, contents: bytes.subarray(0, contentsBytes) };
}

/** How long the first record is of an object that begins so. `corrupt` if that cannot be found out. */
export function contentsBytesOf(name: string, start: Uint8Array): number {
  const header = decodeRecordHeader(start, 0);
  if (header?.type === contentsType) return recordBytes(header.metaBytes, header.payloadBytes);
  throw new CairnError('corrupt', `${name} does not begin with its contents`);
}

/** Which blobs an object of the log has, and what else it says. */
export class Contents implements ObjectHead {
  readonly revision: number;
  readonly replaces: readonly string[];
  readonly count: number;
  readonly #payload: Buffer;
  readonly #names: readonly string[];

  /** `bytes` begins as the object of this name does. Throws `corrupt` unless its first record is there, and whole. */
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
      throw new CairnError('corrupt', `${name} does not begin with its contents`);
    }
    if (header.version !== contentsVersion) {
      throw new CairnError('failed_precondition', `${name} was written by a newer Cairn`);
    }
    const payload = bytes.subarray(headBytes, headBytes + header.payloadBytes);
    verifyBlocks(payload, bytes.subarray(recordHeaderBytes + metaBytes, headBytes), name);
    const meta = Buffer.from(bytes.buffer, bytes.byteOffset + recordHeaderBytes, metaBytes);
    this.revision = Number(meta.readBigUInt64LE(0));
    this.count = meta.readUInt32LE(8);
    this.#payload = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength);
    const names = this.#payload.toString('utf8', entryBytes * this.count);
    this.#names = names === '' ? [] : names.split('\n');
    this.replaces = this.#names.slice(0, meta.readUInt32LE(12));
  }

  /** How many entries are about blobs that the object does not have: they were deleted, or lie elsewhere. */
  get remarksCount(): number {
    let count = 0;
    for (let i = 0; i < this.count; i++) {
      if (!placedKinds.includes(kinds[this.#payload[entryBytes * i + 38]!])) count++;
    }
    return count;
  }

  *entries(): Generator<Entry> {
    for (let i = 0; i < this.count; i++) yield this.#entry(entryBytes * i);
  }

  #entry(at: number): Entry {
    const bytes = this.#payload;
    // Copied, so that a row does not hold all of them.
    const hash = toHash(new Uint8Array(bytes.subarray(at, at + hashLength)));
    const kind = kinds[bytes[at + 38]!];
    const collectable = (bytes[at + 39]! & partFlag) !== 0 || undefined;
    const offset = bytes.readUInt32LE(at + 40);
    switch (kind) {
      case 'packed':
      case 'own':
      case 'note':
        return { kind, hash, size: bytes.readUIntLE(at + 32, 6), collectable, offset };
      case 'deleted':
        return { kind, hash, knowing: bytes.readUIntLE(at + 32, 6) || undefined };
      case 'damaged':
        return { kind, hash, object: this.#names[bytes.readUInt32LE(at + 44)] ?? '', offset };
      case 'elsewhere':
        return { kind, hash, collectable, damaged: (bytes[at + 39]! & damagedFlag) !== 0 || undefined };
      default:
        throw new CairnError('failed_precondition', 'an object of the log says what only a newer Cairn understands');
    }
  }
}
