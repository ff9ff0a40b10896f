// Uploads a file through a signed link, over `fetch` in browsers and in Node. The link's session survives broken connections,
// and a later call begins with a copy of it if its bytes are the beginning of the content.

import { BlobReader } from '../../base/blob-reader.js';
import { systemClock } from '../../base/clock.js';
import { hashHex, toHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { checkOptionNames, stringArgument, wrongArgument } from '../arguments.js';
import { type BytesInput, bytesArgument } from '../content-argument.js';
import type { UploadFileOptions } from '../files/basic-file-client.js';
import { discardOnCancel } from '../files/discard-on-cancel.js';
import type { FileEntry, SessionState } from '../files/file-shapes.js';
import { getCall, jsonBody } from '../files/http-call.js';
import { matchedBytes } from '../files/matched-bytes.js';
import { type SessionCopy, UploadSession } from '../files/upload-session.js';
import { type BrowserOptions, FetchCaller } from './fetch-caller.js';

/** With the default backoff, a session outlasts about half a minute without a network. */
const sessionRetriesCount = 10;
const path = '/session';

export interface LinkUploadOptions
  extends Pick<UploadFileOptions, 'contentType' | 'onProgress' | 'signal' | 'keepOnCancel'>,
    Omit<BrowserOptions, 'token' | 'user' | 'password'> {}

/**
 * Stores a `Blob`, bytes or a string as the file of a link from `createLink({ uploadFile })`. Throws `too_large`, `invalid_argument`
 * or `already_exists` for what the link does not allow, `no_space` above a quota, and `permission_denied` once the link has ended.
 */
export async function uploadToLink(
  url: string,
  content: Blob | BytesInput,
  options: LinkUploadOptions = {},
): Promise<FileEntry> {
  checkOptionNames(options, {
    contentType: true,
    onProgress: true,
    signal: true,
    keepOnCancel: true,
    headers: true,
    timeoutMilliseconds: true,
    retryCount: true,
    retryIntervalMilliseconds: true,
  });
  if (!/^https?:.*\/links\/upload\/[\w.-]+$/.test(stringArgument(url, 'url')))
    throw wrongArgument('url', 'is not a link that uploads a file');
  const blob = content instanceof Blob ? content : new Blob([new Uint8Array(bytesArgument(content, 'content'))]);
  const typed = { ...options, contentType: options.contentType || blob.type || undefined };
  if (blob.size > protocolLimits.smallFileBytesMax) return uploadInSession(url, blob, typed);
  return uploadWhole(url, blob, typed).catch((error: unknown) => {
    if (errorCode(error) !== 'too_large') throw error;
    // A proxy may take smaller parts. If the limit is the link's, the session fails alike.
    return uploadInSession(url, blob, typed);
  });
}

function callerFor(url: string, options: LinkUploadOptions): FetchCaller {
  return new FetchCaller([url], options, systemClock, systemRandom);
}

async function uploadWhole(url: string, blob: Blob, options: LinkUploadOptions): Promise<FileEntry> {
  const { contentType, onProgress, signal } = options;
  const calls = callerFor(url, options);
  const headers = { 'idempotency-key': uniqueName(systemRandom), ...(contentType && { 'content-type': contentType }) };
  const body = await new BlobReader(blob).read(0, blob.size);
  const stored = await calls.data<FileEntry>({ method: 'PUT', path: '', headers, body, isIdempotent: true, signal });
  onProgress?.(blob.size);
  return stored;
}

function uploadInSession(url: string, blob: Blob, options: LinkUploadOptions): Promise<FileEntry> {
  const { onProgress, signal } = options;
  const reader = new BlobReader(blob);
  return discardOnCancel(options, async (own) => {
    const session = await own((outlasting) => openSession(url, blob.size, reader, { ...options, signal: outlasting }));
    if (session.uploadedSize > 0) onProgress?.(session.uploadedSize);
    while (session.uploadedSize < blob.size) {
      await session.uploadChunk(
        await reader.read(session.uploadedSize, clientLimits.filePartBytes),
        signal,
        onProgress,
      );
    }
    return session.complete(signal).catch(async (error: unknown) => {
      // The session can never complete, and would count against a quota until it expires.
      if (errorCode(error) === 'already_exists') await session.abort(signal).catch(() => {});
      throw error;
    });
  });
}

async function openSession(
  url: string,
  size: number,
  reader: BlobReader,
  options: LinkUploadOptions,
): Promise<UploadSession> {
  const { contentType, signal } = options;
  const calls = callerFor(url, { retryCount: sessionRetriesCount, ...options });
  const sender = uniqueName(systemRandom);
  let copyOf: SessionCopy | undefined;
  try {
    // The first request gives up sooner, because a wrong address or origin is the likelier cause.
    const found = await callerFor(url, options).data<SessionState>(getCall(`${path}?upload_id=latest`, signal));
    const earlier = new UploadSession({ calls, sender, path }, found);
    const isAlike = earlier.fileSize === size && (contentType === undefined || earlier.contentType === contentType);
    if (isAlike && (await isBeginningOf(earlier, reader, signal))) copyOf = earlier.asCopy;
  } catch (error) {
    if (errorCode(error) !== 'not_found') throw error;
  }
  const request = jsonBody({ file_size: size, content_type: contentType, sender, concurrent: true, copy_of: copyOf });
  const state = await calls.data<SessionState>({ method: 'POST', path, isIdempotent: true, signal, ...request });
  return new UploadSession({ calls, sender, path }, state);
}

async function isBeginningOf(
  session: UploadSession,
  reader: BlobReader,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  // Only secure contexts have it.
  if (crypto.subtle === undefined) return false;
  const sha256Of = async (start: number, size: number) =>
    hashHex(toHash(new Uint8Array(await crypto.subtle.digest('SHA-256', await reader.read(start, size)))));
  return (await matchedBytes(session, sha256Of, signal)) === session.uploadedSize;
}
