// The option `ifMatch`, which the server checks atomically with the change.

import { wrongArgument } from '../arguments.js';
import type { FileDetails } from './file-shapes.js';
import type { FileCalls } from './http-call.js';
import { requireCurrentServer } from './require-current-server.js';

export interface MatchOptions {
  /**
   * Throws `failed_precondition` unless the file's latest version has this content. It is the result of `info`, its
   * `manifest`, the ETag of a download, or `*` for any existing file.
   */
  readonly ifMatch?: string | FileDetails | undefined;
}

/** Empty without `ifMatch`. Otherwise it first checks that the server obeys the header. */
export async function matchHeader(
  calls: FileCalls,
  ifMatch: MatchOptions['ifMatch'],
  signal?: AbortSignal,
): Promise<Record<string, string>> {
  if (ifMatch === undefined) return {};
  const tag = entityTagOf(ifMatch);
  await requireCurrentServer(calls, signal);
  return { 'if-match': tag };
}

/** Accepts the weak ETag of a compressed download, which names the same manifest. */
export function entityTagOf(ifMatch: string | FileDetails): string {
  const text = typeof ifMatch === 'string' ? ifMatch : ifMatch?.manifest;
  if (text === '*') return text;
  const tag = /^(?:W\/)?"?([\w:-]+)"?$/.exec(text ?? '')?.[1];
  if (tag !== undefined) return `"${tag}"`;
  throw wrongArgument('ifMatch', "must be a file's details with a manifest, that manifest, an ETag, or *");
}
