// The rows of the metadata that give the objects of a bucket their order (docs/FORMATS.md, "The order of a bucket"): their
// keys and their values. A session is one run of one node. Its name is random, and never used again.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { textKey } from '../../../meta/keys.js';
import type { KeyValue } from '../../../meta/kv.js';

/** Which bucket belongs to this metadata. */
export const storeIdKey: Uint8Array = textKey('bucket/id');
/** The recent generations of this metadata. */
export const generationKey: Uint8Array = textKey('bucket/generation');
/** Present if a session was ended for its silence since the last generation began. */
export const timedOutKey: Uint8Array = textKey('bucket/timed-out');
/** Whatever all nodes follow begins so. */
export const orderPrefix = 'bucket/order/';
/** Written with every change that nobody may overlook. */
export const headKey: Uint8Array = textKey(`${orderPrefix}head`);
/** Written whenever a session begins to answer questions. */
export const rosterKey: Uint8Array = textKey(`${orderPrefix}roster`);
/** How far each session has come, and that it is alive. */
export const beatPrefix = 'bucket/beat/';

export const sessionsPrefix = `${orderPrefix}session/`;
export const sessionKey = (session: string): Uint8Array => textKey(sessionsPrefix + session);
export const beatKey = (session: string): Uint8Array => textKey(beatPrefix + session);
/** The number of the last change that a session has made. It stays when the session is over. */
export const lastChangePrefix = 'bucket/last/';
export const lastChangeKey = (session: string): Uint8Array => textKey(lastChangePrefix + session);
/** The objects whose place a pack has taken, until they are deleted. */
export const replacedPrefix = 'bucket/replaced/';
export const replacedKey = (pack: string): Uint8Array => textKey(replacedPrefix + pack);
/** Since when all blobs have been checked, in milliseconds of Unix time. */
export const checkedKey: Uint8Array = textKey(`${orderPrefix}checked`);
/** How far the bucket and the metadata differ, if they do. */
export const differenceKey: Uint8Array = textKey(`${orderPrefix}difference`);
export const objectKey = (name: string): Uint8Array => textKey(orderPrefix + name);
/** All removals that a session has announced. */
export const removalsPrefix = (session: string): string => `${orderPrefix}leave/${session}/`;
/** What the others have said to these. */
export const consentsPrefix = (session: string): string => `${orderPrefix}said/${session}/`;
export const removalKey = (id: string): Uint8Array => textKey(`${orderPrefix}leave/${id}`);
export const consentKey = (removal: string, session: string): Uint8Array =>
  textKey(`${orderPrefix}said/${removal}/${session}`);

/** What a key below `orderPrefix` is about. */
export type OrderKey =
  | { readonly kind: 'object'; readonly name: string }
  | { readonly kind: 'session'; readonly session: string }
  | { readonly kind: 'removal'; readonly id: string }
  | { readonly kind: 'consent'; readonly removal: string; readonly session: string }
  | { readonly kind: 'roster' | 'head' | 'difference' | 'checked' };

const decoder = new TextDecoder();

/** What follows the prefix in a key. */
export function nameAfter(prefix: string, key: Uint8Array): string {
  return decoder.decode(key).slice(prefix.length);
}

/** Undefined for a key that this version does not know. */
export function parseOrderKey(key: Uint8Array): OrderKey | undefined {
  const name = nameAfter(orderPrefix, key);
  const [kind, ...rest] = name.split('/') as [string, ...string[]];
  if (kind === 'log') return { kind: 'object', name };
  if (kind === 'session') return { kind, session: rest[0]! };
  if (kind === 'leave') return { kind: 'removal', id: rest.join('/') };
  if (kind === 'said') return { kind: 'consent', removal: `${rest[0]}/${rest[1]}`, session: rest[2]! };
  return kind === 'roster' || kind === 'head' || kind === 'difference' || kind === 'checked' ? { kind } : undefined;
}

/** Big-endian, so that numbers compare as their bytes do. */
export function encodeNumber(number: number): Uint8Array {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(number));
  return bytes;
}

export function decodeNumber(value: Uint8Array): number {
  if (value.length !== 8) throw damaged('number');
  return Number(Buffer.from(value).readBigUInt64BE());
}

/** `loading`: it does not answer questions yet, so nobody has to ask it before something is deleted. */
export type SessionState = 'loading' | 'ready';

export interface Session {
  readonly state: SessionState;
  readonly node: string;
  /** It has no clients, and only looks after the bucket. */
  readonly isGuest: boolean;
}

export function encodeSession({ state, node, isGuest }: Session): Uint8Array {
  return textKey(`${state} ${node}${isGuest ? ' guest' : ''}`);
}

export function decodeSession(value: Uint8Array): Session {
  const [state, node, role] = decoder.decode(value).split(' ') as [string, string | undefined, string | undefined];
  if ((state !== 'loading' && state !== 'ready') || node === undefined) throw damaged('session');
  return { state, node, isGuest: role === 'guest' };
}

/** Objects that only one of the two knows, where both should know the same. */
export interface Difference {
  /** In the bucket, and forgotten by the metadata, which was restored from an older backup. */
  readonly forgotten: number;
  /** Named by the metadata, and not in the bucket. */
  readonly missing: number;
}

export const noDifference: Difference = { forgotten: 0, missing: 0 };

export function encodeDifference({ forgotten, missing }: Difference): Uint8Array {
  return Buffer.concat([encodeNumber(forgotten), encodeNumber(missing)]);
}

export function decodeDifference(value: Uint8Array): Difference {
  return { forgotten: decodeNumber(value.subarray(0, 8)), missing: decodeNumber(value.subarray(8)) };
}

/** An object of the log, as its row describes it. */
export interface ObjectRow {
  readonly name: string;
  readonly bytes: number;
  /** What the object begins with: its contents. */
  readonly contentsBytes: number;
  /** The contents themselves, where they are short. */
  readonly contents: Uint8Array | undefined;
  /** Took the place of other objects, whose blobs it has as they were at this revision. */
  readonly packedAt: number | undefined;
}

const objectVersion = 1;
const packFlag = 1;
const objectRowBytes = 20;

export function encodeObjectRow({ bytes, contentsBytes, contents, packedAt }: Omit<ObjectRow, 'name'>): Uint8Array {
  const value = Buffer.alloc(objectRowBytes + (contents?.length ?? 0));
  value[0] = objectVersion;
  value[1] = packedAt === undefined ? 0 : packFlag;
  value.writeUInt32LE(bytes, 4);
  value.writeUInt32LE(contentsBytes, 8);
  value.writeBigUInt64LE(BigInt(packedAt ?? 0), 12);
  if (contents !== undefined) value.set(contents, objectRowBytes);
  return value;
}

export function decodeObjectRow(name: string, { value }: Pick<KeyValue, 'value'>): ObjectRow {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  if (bytes.length < objectRowBytes || bytes[0] !== objectVersion) throw damaged('object');
  return {
    name,
    bytes: bytes.readUInt32LE(4),
    contentsBytes: bytes.readUInt32LE(8),
    contents: bytes.length > objectRowBytes ? value.slice(objectRowBytes) : undefined,
    packedAt: (bytes[1]! & packFlag) === 0 ? undefined : Number(bytes.readBigUInt64LE(12)),
  };
}

/**
 * `all`: these blobs go, whatever they are. `parts`: those that are parts, and that nobody counts on: each node says which of them
 * its clients do. `ordered`: those that somebody wants to go, unless something needs them: each node says which of them it is storing.
 * `unused`: those that nobody has used for so many seconds, as each node knows it of its clients.
 */
type RemovalKind = 'all' | 'parts' | 'ordered' | 'unused';

const removalKinds: readonly RemovalKind[] = ['all', 'parts', 'ordered', 'unused'];

export interface RemovalTerms {
  readonly kind: RemovalKind;
  /** 0 for other kinds than `unused`. */
  readonly unusedSeconds: number;
}

const removalTermsBytes = 5;

export function encodeRemoval({ kind, unusedSeconds }: RemovalTerms, hashes: readonly BlobHash[]): Uint8Array {
  const value = Buffer.alloc(removalTermsBytes + hashLength * hashes.length);
  value[0] = removalKinds.indexOf(kind);
  value.writeUInt32BE(unusedSeconds, 1);
  for (const [i, hash] of hashes.entries()) value.set(hash, removalTermsBytes + hashLength * i);
  return value;
}

export function decodeRemoval(value: Uint8Array): { readonly terms: RemovalTerms; readonly hashes: BlobHash[] } {
  const kind = removalKinds[value[0] ?? removalKinds.length];
  if (kind === undefined || value.length % hashLength !== removalTermsBytes) throw damaged('removal');
  const unusedSeconds = Buffer.from(value.buffer, value.byteOffset, value.byteLength).readUInt32BE(1);
  const count = (value.length - removalTermsBytes) / hashLength;
  const hashAt = (i: number) => {
    const at = removalTermsBytes + hashLength * i;
    return toHash(value.slice(at, at + hashLength));
  };
  return { terms: { kind, unusedSeconds }, hashes: Array.from({ length: count }, (_, i) => hashAt(i)) };
}

function damaged(what: string): CairnError {
  return new CairnError('corrupt', `the metadata holds a ${what} of the bucket that cannot be read`);
}
