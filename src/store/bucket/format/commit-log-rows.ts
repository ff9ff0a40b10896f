// Keys and values of the metadata rows that form a bucket's commit log (docs/reference/formats.md). A session is one
// run of one node. Its name is random and never reused.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { textKey } from '../../../meta/keys.js';
import type { KeyValue } from '../../../meta/kv.js';

/** The id of the bucket that belongs to this metadata. */
export const storeIdKey: Uint8Array = textKey('bucket/id');
/** The recent generations of this metadata. */
export const generationKey: Uint8Array = textKey('bucket/generation');
/** Present if a session has timed out since the last generation began. */
export const timedOutKey: Uint8Array = textKey('bucket/timed-out');
/** The prefix that all nodes watch. */
export const commitLogPrefix = 'bucket/order/';
/** Written with every change that a linearizable read must see; `CommitLog.catchUp` waits for its revision. */
export const headKey: Uint8Array = textKey(`${commitLogPrefix}head`);
/** Written whenever a session becomes ready. */
export const rosterKey: Uint8Array = textKey(`${commitLogPrefix}roster`);
/** Written with each challenge of a `BucketProof`, to notify the running servers. */
export const challengeKey: Uint8Array = textKey(`${commitLogPrefix}challenge`);
/** The name of an object that only the bucket in use has; see `BucketProof`. */
export const markerKey: Uint8Array = textKey(`${commitLogPrefix}marker`);
/** Each session's heartbeat. The value is its read watermark. */
export const beatPrefix = 'bucket/beat/';

export const sessionsPrefix = `${commitLogPrefix}session/`;
export const sessionKey = (session: string): Uint8Array => textKey(sessionsPrefix + session);
export const beatKey = (session: string): Uint8Array => textKey(beatPrefix + session);
/** The sequence number of each session's last change. The row outlives the session. */
export const lastChangePrefix = 'bucket/last/';
export const lastChangeKey = (session: string): Uint8Array => textKey(lastChangePrefix + session);
/** The objects that a pack has replaced, until they are deleted. */
export const replacedPrefix = 'bucket/replaced/';
export const replacedKey = (pack: string): Uint8Array => textKey(replacedPrefix + pack);
/** The objects of unregistered sorted runs, while a server may still load its index from them. */
export const retiredPrefix = 'bucket/retired/';
/** Dead objects that are kept for a while. The rows sort after the others below `replacedPrefix`, by their deadline. */
export const keptKey = (untilMilliseconds: number, suffix = ''): Uint8Array =>
  textKey(`${replacedPrefix}until/${String(untilMilliseconds).padStart(17, '0')}${suffix}`);
/** The session that runs a rebuild. */
export const rebuildKey: Uint8Array = textKey('bucket/rebuild');
/** The start of the last complete scrub, in Unix milliseconds. */
export const checkedKey: Uint8Array = textKey(`${commitLogPrefix}checked`);
/** Present while a scheduled scrub is unfinished; see `ScrubPass`. */
export const scrubPassKey: Uint8Array = textKey('bucket/scrub');
/** Present while the bucket and the metadata differ; see `Difference`. */
export const differenceKey: Uint8Array = textKey(`${commitLogPrefix}difference`);
export const objectKey = (name: string): Uint8Array => textKey(commitLogPrefix + name);
/** The pending deletes that a session has prepared. */
export const pendingDeletesPrefix = (session: string): string => `${commitLogPrefix}leave/${session}/`;
/** The votes on those deletes. */
export const votesPrefix = (session: string): string => `${commitLogPrefix}said/${session}/`;
export const pendingDeleteKey = (id: string): Uint8Array => textKey(`${commitLogPrefix}leave/${id}`);
export const voteKey = (pending: string, session: string): Uint8Array =>
  textKey(`${commitLogPrefix}said/${pending}/${session}`);

/** A parsed key below `commitLogPrefix`. */
export type CommitLogKey =
  | { readonly kind: 'object' | 'run'; readonly name: string }
  | { readonly kind: 'session'; readonly session: string }
  | { readonly kind: 'pendingDelete'; readonly id: string }
  | { readonly kind: 'vote'; readonly pending: string; readonly session: string }
  | { readonly kind: 'roster' | 'head' | 'difference' | 'checked' | 'proof' };

const decoder = new TextDecoder();

export function nameAfter(prefix: string, key: Uint8Array): string {
  return decoder.decode(key).slice(prefix.length);
}

/** Undefined for a key that this version does not know. */
export function parseCommitLogKey(key: Uint8Array): CommitLogKey | undefined {
  const name = nameAfter(commitLogPrefix, key);
  const [kind, ...rest] = name.split('/') as [string, ...string[]];
  if (kind === 'log') return { kind: 'object', name };
  if (kind === 'index') return { kind: 'run', name };
  if (kind === 'session') return { kind, session: rest[0]! };
  if (kind === 'leave') return { kind: 'pendingDelete', id: rest.join('/') };
  if (kind === 'said') return { kind: 'vote', pending: `${rest[0]}/${rest[1]}`, session: rest[2]! };
  if (kind === 'challenge' || kind === 'marker') return { kind: 'proof' };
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

/** A `loading` session serves no requests yet, so it has no vote on deletes. */
export type SessionState = 'loading' | 'ready';

export interface Session {
  readonly state: SessionState;
  readonly node: string;
  /** A guest has no clients and only does maintenance. */
  readonly isGuest: boolean;
  /** `indexing` while it may need the sorted runs that it began with. Undefined in a row from before 0.4.0. */
  readonly index: 'indexing' | 'indexed' | undefined;
}

/** A server of 0.11.0 converts no blob beside a session without the word `encoded`. */
export function encodeSession({ state, node, isGuest, index }: Session): Uint8Array {
  return textKey(`${state} ${node} ${isGuest ? 'guest' : 'server'} encoded ${index}`);
}

export function decodeSession(value: Uint8Array): Session {
  const [state, node, role, ...capabilities] = decoder.decode(value).split(' ');
  if ((state !== 'loading' && state !== 'ready') || node === undefined) throw damaged('session');
  const index = capabilities.find((word) => word === 'indexing' || word === 'indexed');
  return { state, node, isGuest: role === 'guest', index };
}

/** Counts of objects on which the bucket and the metadata disagree. */
export interface Difference {
  /** In the bucket but unknown to the metadata, which was restored from an older backup. */
  readonly forgotten: number;
  /** Registered in the metadata but absent from the bucket. */
  readonly missing: number;
}

export const noDifference: Difference = { forgotten: 0, missing: 0 };

export function encodeDifference({ forgotten, missing }: Difference): Uint8Array {
  return Buffer.concat([encodeNumber(forgotten), encodeNumber(missing)]);
}

export function decodeDifference(value: Uint8Array): Difference {
  return { forgotten: decodeNumber(value.subarray(0, 8)), missing: decodeNumber(value.subarray(8)) };
}

/** A scrub first checks the log objects from this position on, and then the large blobs after this hash. */
export type ScrubCursor = number | BlobHash;

export interface ScrubPass {
  /** In Unix milliseconds. */
  readonly began: number;
  readonly cursor: ScrubCursor;
}

export function encodeScrubPass({ began, cursor }: ScrubPass): Uint8Array {
  return Buffer.concat([encodeNumber(began), typeof cursor === 'number' ? encodeNumber(cursor) : cursor]);
}

/** Undefined for an unreadable row, which only makes the scrub start over. */
export function decodeScrubPass(value: Uint8Array): ScrubPass | undefined {
  const rest = value.slice(8);
  if (rest.length !== 8 && rest.length !== hashLength) return undefined;
  return { began: decodeNumber(value.subarray(0, 8)), cursor: rest.length === 8 ? decodeNumber(rest) : toHash(rest) };
}

/** The row that registers a log object in the metadata. */
export interface ObjectRow {
  readonly name: string;
  readonly bytes: number;
  /** The length of the object's first record, its table of contents. */
  readonly contentsBytes: number;
  /** A copy of that record, if it is short or the bucket refused the object. */
  readonly contents: Uint8Array | undefined;
  /** For a pack: the revision as of which it holds the blobs of the objects it replaces. */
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
 * What a pending delete removes, and what each node's vote retains:
 * - `all`: any blob; votes retain nothing.
 * - `parts`: unreachable collectable blobs; votes retain those that are held or being stored.
 * - `ordered`: an explicit delete of unreferenced blobs; votes retain those being stored.
 * - `unused`: eviction; votes retain those that are leased, being stored, or were used within `unusedSeconds`.
 */
type DeleteKind = 'all' | 'parts' | 'ordered' | 'unused';

const deleteKinds: readonly DeleteKind[] = ['all', 'parts', 'ordered', 'unused'];

export interface DeleteTerms {
  readonly kind: DeleteKind;
  /** As in `DeletionCause`. 0 unless the kind is `unused`. */
  readonly unusedSeconds: number;
}

const deleteTermsBytes = 5;

export function encodePendingDelete({ kind, unusedSeconds }: DeleteTerms, hashes: readonly BlobHash[]): Uint8Array {
  const value = Buffer.alloc(deleteTermsBytes + hashLength * hashes.length);
  value[0] = deleteKinds.indexOf(kind);
  value.writeInt32BE(unusedSeconds, 1);
  for (const [i, hash] of hashes.entries()) value.set(hash, deleteTermsBytes + hashLength * i);
  return value;
}

export function decodePendingDelete(value: Uint8Array): { readonly terms: DeleteTerms; readonly hashes: BlobHash[] } {
  const kind = deleteKinds[value[0] ?? deleteKinds.length];
  if (kind === undefined || value.length % hashLength !== deleteTermsBytes) throw damaged('pending delete');
  const unusedSeconds = Buffer.from(value.buffer, value.byteOffset, value.byteLength).readInt32BE(1);
  const count = (value.length - deleteTermsBytes) / hashLength;
  const hashAt = (i: number) => {
    const at = deleteTermsBytes + hashLength * i;
    return toHash(value.slice(at, at + hashLength));
  };
  return { terms: { kind, unusedSeconds }, hashes: Array.from({ length: count }, (_, i) => hashAt(i)) };
}

function damaged(what: string): CairnError {
  return new CairnError('corrupt', `the metadata has an unreadable ${what} row for the bucket`);
}
