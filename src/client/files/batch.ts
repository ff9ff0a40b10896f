// Many files in one request. Uploads go as one form, with a result for each file. Downloads come as the parts of
// one answer, with an error for each file that cannot be had. Both are streams, with one file under way at a time.

import { parse } from 'content-disposition';
import { CairnError } from '../../base/errors.js';
import { MultipartReader, type Part } from '../../base/node/multipart-reader.js';
import { type CheckDeps, foreignContent, manifestNamedBy, openFileCheck, wantsManifest } from './checked-download.js';
import type { UploadedFile } from './file-shapes.js';
import type { Form } from './form-body.js';
import { jsonBody } from './http-call.js';
import type { HttpCaller } from './http-caller.js';
import { piecesOf, textOf } from './read-body.js';
import { type ErrorBody, errorOfItem } from './response-error.js';

/** What became of one file of a batch: it is stored, or it is not. */
export type BatchUploaded =
  | { readonly fileName: string; readonly stored: UploadedFile; readonly error?: undefined }
  | { readonly fileName: string; readonly stored?: undefined; readonly error: CairnError };

/** One file of a batch, or why it cannot be had. */
export type BatchDownloaded =
  | {
      readonly fileId: string;
      /** The name to save it under, as the server proposes it: what its name has after the last slash. */
      readonly fileName: string;
      readonly fileSize: number;
      /** Throws `corrupt` if it differs from its manifest. Must be read before the next file is asked for; the rest is skipped then. */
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
  readonly signal?: AbortSignal | undefined;
}

type ItemAnswer = { readonly file_name: string } & (
  | (ErrorBody & { readonly data?: undefined })
  | { data: UploadedFile }
);

/** Sends a form with files of these names; the results are in the same order. The request is never repeated. */
export async function uploadForm(
  caller: HttpCaller,
  names: readonly string[],
  form: Form,
  { ifExists = 'version', signal }: BatchCall,
): Promise<BatchUploaded[]> {
  const { results } = await caller.data<{ results: readonly ItemAnswer[] }>({
    method: 'POST',
    path: `/api/v1/files/batch?if_exists=${ifExists}`,
    headers: { 'content-type': form.contentType },
    body: form.body,
    isIdempotent: false,
    signal,
  });
  if (results.length !== names.length) throw wrongNumber();
  return results.map((result, i) =>
    result.data === undefined
      ? { fileName: names[i]!, error: errorOfItem(result) }
      : { fileName: names[i]!, stored: result.data },
  );
}

/**
 * The files in the order asked for. Leaving the loop closes the connection. Servers before 0.3.0 do not name the manifest of a part,
 * which then cannot be checked: the generator stops there, and returns the ids that are left.
 */
export async function* downloadParts(
  caller: HttpCaller,
  fileIds: readonly string[],
  deps: CheckDeps,
): AsyncGenerator<BatchDownloaded, readonly string[], undefined> {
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
  const reader = new MultipartReader(piecesOf(body, signal), boundary, brokenOff);
  try {
    for (const [index, fileId] of fileIds.entries()) {
      const part = await reader.next();
      if (part === undefined) throw wrongNumber();
      const item = await itemOf(fileId, part, deps);
      if (item === undefined) return fileIds.slice(index);
      yield item;
    }
    // After the last part only the end may follow, which shows that the answer was whole.
    if ((await reader.next()) !== undefined) throw wrongNumber();
    return [];
  } finally {
    reader.stop();
    body.destroy();
  }
}

function brokenOff(how: string): CairnError {
  return new CairnError('unavailable', `the answer broke off: ${how}`);
}

async function itemOf(fileId: string, { headers, body }: Part, deps: CheckDeps): Promise<BatchDownloaded | undefined> {
  if (headers.get('x-code') !== '0') {
    return { fileId, error: errorOfItem(JSON.parse(await textOf(body)) as ErrorBody) };
  }
  const manifest = manifestNamedBy((name) => headers.get(name));
  if (manifest === undefined) return undefined;
  async function* checked(): AsyncGenerator<Uint8Array> {
    yield* (await openFileCheck(manifest, deps))(body);
  }
  const fileName = parse(headers.get('content-disposition') ?? 'attachment').parameters.filename ?? '';
  return { fileId, fileName, fileSize: Number(headers.get('content-length')), content: checked() };
}

function wrongNumber(): CairnError {
  return new CairnError('internal', 'the answer has not as many items as the question');
}
