// Stores a small file with one request. Its idempotency key lets the server recognize a retry. A session has no such key,
// so after a lost response the caller may fall back to one only if the file has not been stored.

import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import { isBrokenConnection } from '../transport/error-codes.js';
import type { UploadedFile } from './file-shapes.js';
import { copiesHeader, type FileCalls, query } from './http-call.js';
import { type MatchOptions, matchHeader } from './if-match.js';

export interface NewVersionOptions extends MatchOptions {
  readonly contentType?: string | undefined;
  /** With `fail`, an existing name throws `already_exists`. The default, `version`, adds a version. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  /** The minimum number of replicas to wait for. Above the replication factor, throws `failed_precondition`. */
  readonly copiesMin?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DirectUploadDeps {
  readonly calls: FileCalls;
  readonly key: string;
  /** Returns `sha256:<hex>`, which the server verifies. */
  readonly checksumOf?: ((bytes: Uint8Array) => string) | undefined;
  /** Whether the latest version of the name has the content. */
  isStored(): Promise<boolean>;
}

/** How a proxy may refuse the route. If the request is at fault, the session fails in the same way. */
const refusals: readonly ErrorCode[] = [
  'invalid_argument',
  'permission_denied',
  'not_found',
  'unimplemented',
  'too_large',
];

/** Resolves to undefined if the caller must use a session. */
export async function directUpload(
  { calls, key, checksumOf, isStored }: DirectUploadDeps,
  path: string,
  body: Uint8Array,
  { contentType, ifExists, ifMatch, copiesMin, signal }: NewVersionOptions,
): Promise<UploadedFile | undefined> {
  if (contentType && !fitsHeader(contentType)) return undefined;
  const headers: Record<string, string | number> = {
    'idempotency-key': key,
    ...(ifMatch !== undefined && (await matchHeader(calls, ifMatch, signal))),
    ...copiesHeader(copiesMin),
  };
  if (contentType) headers['content-type'] = contentType;
  if (checksumOf !== undefined) headers['cairn-checksum'] = checksumOf(body);
  const put = async (isIdempotent: boolean) => {
    const stored = await calls.data<UploadedFile | undefined>({
      method: 'PUT',
      path: path + query({ if_exists: ifExists }),
      partBytes: body.length,
      isWholeFile: true,
      isIdempotent,
      signal,
      body,
      headers,
    });
    // Behind a proxy, another program may own this path.
    return typeof stored?.file_id === 'string' ? stored : undefined;
  };
  let lost: CairnError;
  try {
    // Without retries, a refusal proves that nothing was stored.
    return await put(false);
  } catch (error) {
    if (refusals.includes(errorCode(error))) return undefined;
    if (!(error instanceof CairnError) || failedToConnect(error)) throw error;
    if (!isBrokenConnection(error) && error.code !== 'conflict' && error.code !== 'internal') throw error;
    lost = error;
  }
  const stored = await put(true).catch((error: unknown) => {
    if (!mayNeedSession(error)) throw error;
    return undefined;
  });
  if (stored === undefined && (await isStored())) throw lost;
  return stored;
}

function fitsHeader(text: unknown): boolean {
  return typeof text === 'string' && /^[\x20-\x7e]{1,255}$/.test(text) && text === text.trim();
}

/** A session also gets through a link that breaks before a whole file has crossed it. A proxy's redirect is `internal`. */
function mayNeedSession(error: unknown): boolean {
  if (!(error instanceof CairnError) || failedToConnect(error)) return false;
  const wasInterrupted = error.code === 'unavailable' && error.cause !== undefined;
  return wasInterrupted || error.code === 'internal' || refusals.includes(error.code);
}
