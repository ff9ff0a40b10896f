// Blob uploads that their caller can resume. The caller, the digest and the write options identify an open upload, so a
// client keeps no state, and cannot reach the upload of a caller with other rights.

import { hash } from 'node:crypto';
import { type Digest, hashHex } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import type { BlobSource, BlobStore, WriteOptions, WriteResult } from '../../base/store/blob-store.js';
import { statForUpload } from '../../base/store/readable-blobs.js';
import { kib, mib } from '../../base/units.js';
import type { Principal } from '../auth/principal.js';
import { quotaOfCaller } from '../auth/write-quota.js';
import {
  type FedUpload,
  type FoundUpload,
  fedAt,
  feedUpload,
  notReceived,
  resumeUpload,
  type UploadFinder,
  type UploadNames,
  type UploadPlace,
  type Uploads,
} from './open-uploads.js';

/** From this progress, an interrupted upload is offered to a caller that starts again. That costs two round trips. */
const offeredUploadBytesMin = 2 * mib;
const partTailBytes = kib;

export interface ResumableWriteDeps {
  readonly store: BlobStore;
  /** Undefined where uploads cannot be resumed, as between nodes. */
  readonly uploads?: Uploads | undefined;
}

interface UploadIdentity extends Pick<WriteOptions, 'collectable' | 'copiesMin'> {
  readonly principal: Principal;
  readonly digest: Digest;
}

export interface Resumption {
  readonly principal: Principal;
  /** The offset of the call's first byte. Undefined means 0, but fails with `conflict` if resuming would pay. */
  readonly start: number | undefined;
}

/** Has no slash, so no ByteStream resource has this name. */
function nameOf(
  { principal, digest, collectable, copiesMin }: UploadIdentity,
  credentials: string | undefined,
): string {
  const { name, accountStamp, job, issuerStamp } = principal;
  const caller = [name, accountStamp, job?.issuer ?? issuerStamp, credentials];
  return encodeURIComponent(JSON.stringify([caller, hashHex(digest.hash), digest.size, collectable, copiesMin || 0]));
}

/**
 * Scoped tokens that expire are renewed during long uploads, so those with the same parent and grants share an alias. They
 * may also belong to different people, so each begins an upload of its own.
 */
function namesOf(upload: UploadIdentity): UploadNames {
  const { session, expiresAt, operations, parent, grants = [] } = upload.principal;
  const name = nameOf(upload, session?.id);
  if (session?.kind !== 'token' || expiresAt === undefined || operations.size > 0) return { name };
  const rights = JSON.stringify([parent?.id, grants.filter(({ isPublic }) => !isPublic)]);
  return { name, alias: nameOf(upload, hash('sha256', rights, 'base64url')) };
}

/** The upload that a caller continues at `start`: its own if that reaches so far, and otherwise that of an equal token. */
async function findToContinue(all: UploadFinder, names: UploadNames, start: number): Promise<FoundUpload | undefined> {
  const own = await all.find(names.name, start);
  if (names.alias === undefined || (own !== undefined && own.receivedBytes >= start)) return own;
  return (await all.find(names.alias, start)) ?? own;
}

/** The offset at which the caller can resume: 0 for an unknown upload, and the size for a stored blob. */
export async function resumeOffset({ store, uploads }: ResumableWriteDeps, upload: UploadIdentity): Promise<number> {
  const status = uploads && (await findToContinue(uploads.all, namesOf(upload), 0));
  return status?.receivedBytes ?? ((await isStored(store, upload)) ? upload.digest.size : 0);
}

async function isStored(store: BlobStore, { digest, collectable, copiesMin }: UploadIdentity): Promise<boolean> {
  const present = await statForUpload(store, digest.hash, { copiesMin, intent: collectable ? 'hold' : 'keep' });
  return present?.size === digest.size;
}

/**
 * Like `store.write`, but a large upload stays open if its source fails or ends early. Throws `out_of_range` if the
 * server lacks the bytes before `start`.
 */
export async function writeResumable(
  { store, uploads }: ResumableWriteDeps,
  source: AsyncIterable<Uint8Array>,
  options: UploadIdentity & Resumption & Pick<WriteOptions, 'signal'>,
): Promise<WriteResult> {
  const { digest, start } = options;
  const write = writerOf(store, options);
  if (uploads === undefined || digest.size < gatewayLimits.resumableBlobBytesMin) {
    if (start) throw new CairnError('out_of_range', 'this upload cannot be resumed: send the whole blob');
    return write(source, options.signal);
  }
  const names = namesOf(options);
  const feed = async (upload: FedUpload) => {
    const { stored, end } = await feedUpload(upload, source, { start: start ?? 0, end: digest.size });
    if (stored !== undefined) return stored;
    if (end === digest.size) return upload.finish();
    throw new CairnError('digest_mismatch', `the upload ended after ${end} of ${digest.size} bytes`);
  };
  if (start) return feed(resumeUpload(uploads.all, await findToContinue(uploads.all, names, start), start));
  const earlier = start === undefined ? await uploads.all.find(names.name, 0) : undefined;
  if (earlier?.wasInterrupted && earlier.receivedBytes >= offeredUploadBytesMin) {
    throw new CairnError('conflict', 'an interrupted upload of this blob is open: get its offset, and resume it');
  }
  return uploads.own.begin(names, options.principal.name, write, feed) ?? write(source, options.signal);
}

/**
 * Appends one part, which must lie within the blob. Returns the offset of the next part, or the result once the blob is
 * stored. Throws `out_of_range` if the server lacks the bytes before `start`.
 */
export async function writePart(
  { store, uploads }: ResumableWriteDeps,
  upload: UploadIdentity,
  start: number,
  part: Uint8Array,
): Promise<number | WriteResult> {
  const write = writerOf(store, upload);
  if (part.length === upload.digest.size) return write(part, undefined);
  if (uploads === undefined) throw new CairnError('unimplemented', 'calls from nodes must send the whole blob');
  const { own, all } = uploads;
  const names = namesOf(upload);
  const { name } = names;
  // The way through `all` copies the part twice, even if it leads back to this thread.
  const here = start > 0 ? ((await own.status(name))?.receivedBytes ?? 0) : 0;
  const begins = start === 0 && part.length > 0;
  const found = start > 0 && here >= start ? undefined : await findToContinue(all, begins ? { name } : names, start);
  const receivedBytes = found?.receivedBytes ?? here;
  if (start > receivedBytes) throw notReceived(start, receivedBytes);
  if (found === undefined && start === 0) {
    if (part.length === 0) return 0;
    own.openForParts(names, upload.principal.name, write);
  }
  const fed = found === undefined ? fedAt(own, name) : fedAt<UploadPlace>(all, found);
  const end = Math.max(receivedBytes, start + part.length);
  if (end === upload.digest.size) return (await fed.append(start, part)) ?? fed.finish();
  // The store refers to its last piece until it gets the next. A view would keep the whole message in memory for that long.
  const cut = Math.max(0, part.length - partTailBytes);
  const stored = cut > 0 ? await fed.append(start, part.subarray(0, cut)) : undefined;
  return stored ?? (await fed.append(start + cut, new Uint8Array(part.subarray(cut)))) ?? end;
}

function writerOf(store: BlobStore, { principal, digest, collectable, copiesMin }: UploadIdentity) {
  return (bytes: BlobSource, signal: AbortSignal | undefined) =>
    store.write(bytes, { expect: digest, signal, collectable, copiesMin, quota: quotaOfCaller(principal) });
}
