// One reference: a namespace and a key that lead to a blob, with a few words about it. It is a note under a hash of both names.
// `docs/FORMATS.md` has its bytes. It says when it was written, so that of two copies the later one can win. A key that was deleted
// has a reference that leads nowhere, which wins over older copies in the same way.

import { createHash } from 'node:crypto';
import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { decodeTarget, encodeTarget, targetBytes } from './target.js';

export interface ReferenceName {
  readonly namespace: string;
  readonly key: string;
}

export interface Reference extends ReferenceName {
  /** Undefined when the key was deleted. */
  readonly blob: Digest | undefined;
  /** Milliseconds of Unix time. */
  readonly writtenAt: number;
  readonly details: Readonly<Record<string, string>>;
}

/** One that leads to a blob, which may be gone. */
export interface LeadingReference extends Reference {
  readonly blob: Digest;
}

const headBytes = targetBytes + 8;
const nowhere = toDigest(toHash(new Uint8Array(hashLength)), 0);

/** SHA-512/256, since blobs have their names from other functions: no content has the same. */
export function referenceKey({ namespace, key }: ReferenceName): BlobHash {
  return toHash(createHash('sha512-256').update(`${namespace}\0${key}`).digest());
}

/** `invalid_argument` for names and details that are too long together. */
export function encodeReference({ blob = nowhere, writtenAt, namespace, key, details }: Reference): Uint8Array {
  const text = new TextEncoder().encode(JSON.stringify({ namespace, key, details }));
  if (headBytes + text.length > limits.keyRecordBytesMax) {
    throw new CairnError(
      'invalid_argument',
      `a key and what is said of it have at most ${limits.keyRecordBytesMax} bytes`,
    );
  }
  const bytes = new Uint8Array(headBytes + text.length);
  bytes.set(encodeTarget(blob));
  new DataView(bytes.buffer).setBigUint64(targetBytes, BigInt(writtenAt), true);
  bytes.set(text, headBytes);
  return bytes;
}

/** Undefined for the note of a second name. */
export function decodeReference(bytes: Uint8Array): Reference | undefined {
  if (!isReference(bytes.length)) return undefined;
  const { namespace, key, details } = JSON.parse(new TextDecoder().decode(bytes.subarray(headBytes))) as Reference;
  const blob = deletedAt(bytes) === undefined ? decodeTarget(bytes) : undefined;
  return { blob, writtenAt: timeOf(bytes), namespace, key, details };
}

/** When a key was deleted, in milliseconds of Unix time; undefined for the note of one that was not. */
export function deletedAt(note: Uint8Array): number | undefined {
  const leadsNowhere = isReference(note.length) && note.subarray(0, hashLength).every((byte) => byte === 0);
  return leadsNowhere ? timeOf(note) : undefined;
}

/** Tells references from second names by how long their notes are. */
export function isReference(keyRecordBytes: number): boolean {
  return keyRecordBytes > headBytes;
}

/** Whether a note wins over another one under its key, on every node: the later one does. Second names are always the same. */
export function isLater(note: Uint8Array, other: Uint8Array): boolean {
  const difference = timeOf(note) - timeOf(other);
  return difference === 0 ? Buffer.compare(note, other) > 0 : difference > 0;
}

/** When a reference was written, in milliseconds of Unix time by some node's clock; 0 for the note of a second name. */
export function timeOf(note: Uint8Array): number {
  return isReference(note.length)
    ? Number(new DataView(note.buffer, note.byteOffset).getBigUint64(targetBytes, true))
    : 0;
}

/** What was last written under the name, also if that was a deletion. */
export async function findReference(keyRecords: KeyRecordStore, name: ReferenceName): Promise<Reference | undefined> {
  const [note] = await keyRecords.read([referenceKey(name)]);
  return note && decodeReference(note);
}

/** Undefined if there is none. Its blob may be gone, which is the same to whoever asks. */
export async function readReference(
  keyRecords: KeyRecordStore,
  name: ReferenceName,
): Promise<LeadingReference | undefined> {
  const reference = await findReference(keyRecords, name);
  return reference?.blob && { ...reference, blob: reference.blob };
}
