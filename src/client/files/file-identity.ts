// What the downloads of Node and browsers learn from the headers of a response with a file's content.

import { CairnError } from '../../base/errors.js';
import { manifestNamedBy, type NamedManifest, refuseForeignContent } from './checked-download.js';
import { type FileVersion, pathOf } from './download.js';

export interface FileIdentity {
  readonly tag: string | undefined;
  /** The path under which the rest can be requested. It names the version, if that is known. */
  readonly path: string;
  /** Undefined if a proxy has dropped the headers. */
  readonly version: FileVersion | undefined;
  readonly manifest: NamedManifest | undefined;
}

/** Throws `conflict` if the ETag differs from `expectedTag`, and `corrupt` if the response is not stored content. */
export function fileIdentity(
  header: (name: string) => string | undefined,
  path: string,
  expectedTag: string | undefined,
): FileIdentity {
  refuseForeignContent(header);
  // A weak ETag means the same content, compressed in transit.
  const tag = header('etag')?.replace(/^W\//, '');
  if (expectedTag !== undefined && tag !== expectedTag)
    throw new CairnError('conflict', 'the file changed during the download');
  const [file_id, number] = [header('x-file-id'), Number(header('cairn-file-version'))];
  const version = file_id && number > 0 ? { file_id, version: number } : undefined;
  return { tag, path: version === undefined ? path : pathOf(version), version, manifest: manifestNamedBy(header) };
}
