// Batch uploads and downloads of files. An upload is one multipart form, with a result per file. A download is one
// multipart response, with content or an error per file. Both stream one file at a time.

import { parse } from 'content-disposition';
import { CairnError } from '../../base/errors.js';
import { MultipartReader, type Part } from '../../base/node/multipart-reader.js';
import { type CheckDeps, foreignContent, manifestNamedBy, openFileCheck, wantsManifest } from './checked-download.js';
import type { UploadedFile } from './file-shapes.js';
import type { Form } from './form-body.js';
import { copiesHeader, jsonBody } from './http-call.js';
import type { HttpCaller } from './http-caller.js';
import { piecesOf, textOf } from './read-body.js';
import { type ErrorBody, errorOfItem } from './response-error.js';

/** The result for one file of a batch upload. */
export type BatchUploaded =
  | { readonly fileName: string; readonly stored: UploadedFile; readonly error?: undefined }
  | { readonly fileName: string; readonly stored?: undefined; readonly error: CairnError };

/** One file of a batch download, or its error. */
export type BatchDownloaded =
  | {
      readonly fileId: string;
      /** The server's suggested download name: the last path segment of the file name. */
      readonly fileName: string;
      readonly fileSize: number;
      /** Throws `corrupt` on a manifest mismatch. Advancing to the next file discards any unread content. */
      readonly content: AsyncIterable<Uint8Array>;
      readonly error?: undefined;
    }
  | {
      readonly fileId: string;
      readonly fileName?: undefined;
      readonly fileSize?: undefined;
      readonly content?: undefined;
      readonly error: CairnError;
    };

export interface BatchCall {
  /** `version` by default. */
  readonly ifExists?: 'version' | 'fail' | undefined;
  /** The minimum number of replicas to wait for. Above the replication factor, each file fails. */
  readonly copiesMin?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

type ItemResult = { readonly file_name: string } & (
  | (ErrorBody & { readonly data?: undefined })
  | { data: UploadedFile }
);

/** Uploads a form and returns the results in the order of `names`. The request is never retried. */
export async function uploadForm(
  caller: HttpCaller,
  names: readonly string[],
  form: Form,
  { ifExists = 'version', copiesMin, signal }: BatchCall,
): Promise<BatchUploaded[]> {
  const { results } = await caller.data<{ results: readonly ItemResult[] }>({
    method: 'POST',
    path: `/api/v1/files/batch?if_exists=${ifExists}`,
    headers: { 'content-type': form.contentType, ...copiesHeader(copiesMin) },
    body: form.body,
    isIdempotent: false,
    isSlow: true,
    signal,
  });
  if (results.length !== names.length) throw itemCountMismatch();
  return results.map((result, i) =>
    result.data === undefined
      ? { fileName: names[i]!, error: errorOfItem(result) }
      : { fileName: names[i]!, stored: result.data },
  );
}

/** Yields the files in request order. Leaving the loop closes the connection. */
export async function* downloadParts(
  caller: HttpCaller,
  fileIds: readonly string[],
  deps: CheckDeps,
): AsyncGenerator<BatchDownloaded, void, undefined> {
  const { signal } = deps;
  const json = jsonBody({ file_ids: fileIds });
  const request = { body: json.body, headers: { ...json.headers, ...wantsManifest } };
  const path = '/api/v1/files/batch/download';
  const { body, headers } = await caller.call({ method: 'POST', path, ...request, isIdempotent: true, signal });
  const type = headers['content-type'] ?? 'of no type';
  const boundary = /^multipart\/mixed;\s*boundary="?([^";\s]+)/i.exec(type)?.[1];
  if (boundary === undefined) {
    body.destroy();
    throw foreignContent(type);
  }
  const reader = new MultipartReader(piecesOf(body, signal), boundary, interrupted);
  try {
    for (const fileId of fileIds) {
      const part = await reader.next();
      if (part === undefined) throw itemCountMismatch();
      yield await itemOf(fileId, part, deps);
    }
    // Read the closing boundary, which shows that the response is complete.
    if ((await reader.next()) !== undefined) throw itemCountMismatch();
  } finally {
    reader.stop();
    body.destroy();
  }
}

function interrupted(how: string): CairnError {
  return new CairnError('unavailable', `the response was interrupted: ${how}`);
}

async function itemOf(fileId: string, { headers, body }: Part, deps: CheckDeps): Promise<BatchDownloaded> {
  if (headers.get('x-code') !== '0') {
    return { fileId, error: errorOfItem(JSON.parse(await textOf(body)) as ErrorBody) };
  }
  const manifest = manifestNamedBy((name) => headers.get(name));
  async function* checked(): AsyncGenerator<Uint8Array> {
    yield* (await openFileCheck(manifest, deps)).check(body);
  }
  const fileName = parse(headers.get('content-disposition') ?? 'attachment').parameters.filename ?? '';
  return { fileId, fileName, fileSize: Number(headers.get('content-length')), content: checked() };
}

function itemCountMismatch(): CairnError {
  return new CairnError('internal', 'the response has a different number of items than the request');
}
