// The calls for deleted files in their grace period.

import { protocolLimits } from '../../base/limits/protocol.js';
import { refuseOtherOptions } from '../arguments.js';
import type { DeletedFile, FileDetails } from './file-shapes.js';
import { type FileCalls, getCall, postCall, query } from './http-call.js';
import { type MatchOptions, matchHeader } from './if-match.js';

const route = '/api/v1/deleted-files';

export interface DeletedQuery {
  /** Selects the latest version of each deleted file with this prefix. By default, that of all. */
  readonly prefix?: string | undefined;
  /** Selects all deleted versions of this name instead. */
  readonly name?: string | undefined;
}

export async function* listDeleted(
  calls: FileCalls,
  { prefix, name, ...others }: DeletedQuery,
): AsyncGenerator<DeletedFile> {
  refuseOtherOptions(others);
  const fields = { prefix, file_name: name, page_size: protocolLimits.filesCursorPageCountMax };
  let token: string | undefined;
  do {
    const call = getCall(route + query({ ...fields, page_token: token }));
    const page = await calls.data<{ files: DeletedFile[]; next_page_token?: string }>(call);
    yield* page.files;
    token = page.next_page_token;
  } while (token !== undefined);
}

export async function restoreDeleted(
  calls: FileCalls,
  name: string,
  version: number | undefined,
  ifMatch: MatchOptions['ifMatch'],
): Promise<FileDetails> {
  const call = postCall(`${route}/restore`, { file_name: name, version }, await matchHeader(calls, ifMatch));
  return calls.data({ ...call, isIdempotent: false });
}

export async function purgeDeleted(calls: FileCalls, name: string): Promise<void> {
  await calls.data({ method: 'DELETE', path: route + query({ file_name: name }), isIdempotent: false });
}
