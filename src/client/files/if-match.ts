// The option `ifMatch`, which the server checks atomically with the change.

import { CairnError } from '../../base/errors.js';
import { wrongArgument } from '../arguments.js';
import type { FileDetails } from './file-shapes.js';

export interface MatchOptions {
  /**
   * Throws `failed_precondition` unless the file's latest version has this content. It is the result of `info`, its
   * `manifest`, the ETag of a download, or `*` for any existing file.
   */
  readonly ifMatch?: string | FileDetails | undefined;
}

/** Empty without `ifMatch`. Accepts the weak ETag of a compressed download, which names the same manifest. */
export function matchHeader(ifMatch: MatchOptions['ifMatch']): Record<string, string> {
  if (ifMatch === undefined) return {};
  const text = typeof ifMatch === 'string' ? ifMatch : ifMatch?.manifest;
  const tag = /^(?:W\/)?"?([\w:-]+)"?$/.exec(text ?? '')?.[1];
  if (text === '*' || tag !== undefined) return { 'if-match': tag === undefined ? '*' : `"${tag}"` };
  throw wrongArgument('ifMatch', "must be a file's details with a manifest, that manifest, an ETag, or *");
}

/** For a server of 0.1.0, which would ignore the header. */
export function cannotMatch(): CairnError {
  return new CairnError('unimplemented', 'this server is too old for ifMatch', { reason: 'old_server' });
}
