// The bucket `files`. A key is a file's name, and `versionId` is the number of its version.

import { andThen, type Eventual } from '../../base/async/eventual.js';
import { errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { type FileInfo, timesOfFile } from '../../names/file/file-info.js';
import { checkFileName, mediaTypeOf } from '../../names/file/file-name.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { OpenFile } from '../../names/file/open-file.js';
import { allows } from '../auth/grants.js';
import { findFile, type NamedFileDeps } from '../http/named-file-route.js';
import { type ContentRequest, isWholeGet } from '../http/open-content.js';
import { storedView } from '../http/stored-view.js';
import {
  afterWithin,
  type Bucket,
  fileTag,
  isTimeFinal,
  noSuchKey,
  type ObjectContent,
  objectContent,
  readableNamespaces,
  type S3Object,
} from './bucket.js';
import { versionNumberOf } from './query.js';
import { S3Error } from './s3-error.js';

export interface FilesBucketDeps {
  /** A worker cannot list versions, and forwards the listings. */
  readonly files: NamedFileDeps['files'] & Partial<Pick<NamedFiles, 'versionsBefore'>>;
}

export function filesBucket(deps: FilesBucketDeps): Bucket {
  return {
    open: (request, key) =>
      andThen(openVersion(deps, request, key), (source) => {
        if (source !== undefined) {
          const bodyBytesMax = isWholeGet(request) ? storeLimits.readBytesMax : undefined;
          return { content: contentOf(source.info, request.clock.now()), source, bodyBytesMax };
        }
        // Tools ask whether a folder is a file, also one above the caller's namespaces.
        if (!allows(request.principal, 'read', key)) readableNamespaces(request.principal, key.replace(/\/?$/, '/'));
        throw noSuchKey(key);
      }),
    async list({ principal }, request) {
      const { prefix, delimiter, limit: pageSize } = request;
      const [within, after] = [readableNamespaces(principal, prefix), afterWithin(request)];
      if (after === undefined) return { entries: [], more: false };
      const { entries, more } = await deps.files.folder({ prefix, delimiter, after, pageSize, within });
      return { entries: entries.map((entry) => ('file' in entry ? { file: objectOf(entry.file) } : entry)), more };
    },
    async olderVersions({ key, version }, before, count) {
      if (before <= 1) return [];
      const page = await deps.files.versionsBefore!(version!.fileId, before, count).catch((error: unknown) => {
        if (errorCode(error) !== 'not_found') throw error;
      });
      // The file may have been deleted or moved since the listing.
      return page?.items.filter(({ name }) => name === key).map(objectOf) ?? [];
    },
  };
}

function openVersion(
  deps: Pick<NamedFileDeps, 'files'>,
  request: ContentRequest,
  key: string,
): Eventual<OpenFile | undefined> {
  checkFileName(key, 'the key');
  const version = versionNumberOf(request.query.get('versionId'));
  if (version === undefined) return findFile(deps, request, key, {});
  const found = findFile(deps, request, key, { version });
  if (!(found instanceof Promise)) return found;
  return found.catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
    throw new S3Error('NoSuchVersion', `the file ${JSON.stringify(key)} has no version ${version}`);
  });
}

function objectOf(info: FileInfo): S3Object {
  const version = { fileId: info.fileId, number: info.version };
  return { key: info.name, size: info.size, tag: fileTag(info), version, ...timesOfFile(info) };
}

/** A worker's cached version is the same object for all its requests. */
const contents = new WeakMap<FileInfo, ObjectContent>();

function contentOf(info: FileInfo, now: number): ObjectContent {
  let content = contents.get(info);
  if (content === undefined) {
    const object = objectOf(info);
    content = objectContent(object, now, typeOf(info), info.s3Headers);
    if (isTimeFinal(object, now)) contents.set(info, content);
  }
  return content;
}

/** An S3 writer gets its type back as it is, unless a browser could read it as another. */
function typeOf(info: FileInfo): string {
  const type = info.s3Headers && info.contentType && mediaTypeOf(info.contentType);
  return type && !type.startsWith('multipart/') ? info.contentType! : storedView(info, 'inline').contentType;
}
