// The bucket `files`. A key is a file's name, and `versionId` is the number of its version.

import { andThen, type Eventual } from '../../base/async/eventual.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { type FileInfo, timesOfFile } from '../../names/file/file-info.js';
import { checkFileName } from '../../names/file/file-name.js';
import type { OpenFile } from '../../names/file/open-file.js';
import { allows } from '../auth/grants.js';
import type { Content } from '../http/content-response.js';
import { findFile, type NamedFileDeps } from '../http/named-file-route.js';
import { type ContentRequest, isWholeGet } from '../http/open-content.js';
import { storedView } from '../http/stored-view.js';
import {
  afterWithin,
  type Bucket,
  isTimeFinal,
  noSuchKey,
  objectContent,
  readableNamespaces,
  type S3Object,
} from './bucket.js';
import { S3Error } from './s3-error.js';

export function filesBucket(deps: Pick<NamedFileDeps, 'files'>): Bucket {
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
  };
}

function openVersion(
  deps: Pick<NamedFileDeps, 'files'>,
  request: ContentRequest,
  key: string,
): Eventual<OpenFile | undefined> {
  checkFileName(key, 'the key');
  // S3 calls the version of an object without versions "null".
  const text = request.query.get('versionId') ?? 'null';
  if (text === 'null') return findFile(deps, request, key, {});
  if (!/^[1-9]\d{0,14}$/.test(text)) throw new CairnError('invalid_argument', "versionId must be a version's number");
  const found = findFile(deps, request, key, { version: Number(text) });
  if (!(found instanceof Promise)) return found;
  return found.catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
    throw new S3Error('NoSuchVersion', `the file ${JSON.stringify(key)} has no version ${text}`);
  });
}

function objectOf(info: FileInfo): S3Object {
  return { key: info.name, size: info.size, hash: info.manifest, ...timesOfFile(info) };
}

/** A worker's cached version is the same object for all its requests. */
const contents = new WeakMap<FileInfo, Content>();

function contentOf(info: FileInfo, now: number): Content {
  let content = contents.get(info);
  if (content === undefined) {
    const { contentType } = storedView(info, 'inline');
    const object = objectOf(info);
    content = objectContent(object, now, contentType, { 'x-amz-version-id': info.version });
    if (isTimeFinal(object, now)) contents.set(info, content);
  }
  return content;
}
