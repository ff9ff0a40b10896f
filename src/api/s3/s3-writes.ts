// The calls of the writers of the bucket `files`, with the right that each needs. Workers serve those that carry content, and the
// deletion of one key.

import { assert, CairnError } from '../../base/errors.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse } from '../http/response.js';
import type { RouteCall, RouteMethod } from '../http/router.js';
import { decodePart } from '../http/v1/api-route.js';
import { type CopyDeps, copyObject, uploadPartCopy } from './copy-object.js';
import { deleteObject, deleteObjects } from './delete-objects.js';
import {
  listParts,
  listUploads,
  partListParameters,
  type UploadListDeps,
  uploadListParameters,
} from './list-uploads.js';
import { abortUpload, completeUpload, createUpload, type MultipartDeps, uploadPart } from './multipart-upload.js';
import { putObject } from './put-object.js';
import { hasParameter, refuseOtherParameters } from './query.js';
import type { SignatureCheck } from './signature.js';
import { readWriteRequest, type WriteRequest } from './write-request.js';

export interface S3WriteDeps extends Pick<CopyDeps, 'store'> {
  readonly files: Pick<NamedFiles, 'upload' | 'findByName' | 'deleteByName' | 'deleteVersion'>;
  readonly sessions: CopyDeps['sessions'];
  /** Undefined in a worker. */
  readonly inMainThread?: (Pick<CopyDeps, 'files'> & Pick<MultipartDeps, 'sessions'> & UploadListDeps) | undefined;
}

type WriteMethod = 'GET' | 'PUT' | 'POST' | 'DELETE';
export type WriteCalls = Record<WriteMethod, readonly RouteCall[]>;

interface Call extends Omit<RouteMethod, 'handle' | 'parameters'> {
  /** The parameters that its query must have. */
  readonly parameters?: readonly string[];
  readonly optional?: readonly string[];
  readonly isCopy?: true;
  serve(request: WriteRequest): HttpResponse | Promise<HttpResponse>;
}

/** The first call that matches a request serves it. */
export function writeCalls(
  deps: S3WriteDeps,
  signatures: SignatureCheck,
  bucketOf: CopyDeps['bucketOf'],
): { readonly ofBucket: WriteCalls; readonly ofObject: WriteCalls } {
  const { files, sessions, store, inMainThread } = deps;
  const main = () => {
    assert(inMainThread !== undefined, 'a worker forwards this call');
    return { store, bucketOf, ...inMainThread };
  };
  const call = (name: string, { parameters = [], optional = [], isCopy, serve, ...rules }: Call): RouteCall => {
    const [tests, known] = [parameters.map(hasParameter), [...parameters, ...optional]];
    return {
      name,
      matches: (request) =>
        (!isCopy || request.headers['x-amz-copy-source'] !== undefined) &&
        tests.every((test) => test(request)) &&
        /^\/files([/?]|$)/.test(request.url ?? ''),
      // S3 has its own error for an unknown parameter.
      parameters: 'unchecked',
      handle(exchange: Exchange, _bucket, key = '') {
        refuseOtherParameters(exchange, known);
        return serve(readWriteRequest(exchange, decodePart(key), signatures.payloadOf(exchange)));
      },
      ...rules,
    };
  };
  const write = { need: 'write:name', refusedInMaintenance: true } as const;
  const [isConditional, inWorkers, ofPart] = [true, 'unlessTracing', ['uploadId', 'partNumber']] as const;
  const other = call('other', { need: 'public', serve: notImplemented });
  return {
    ofBucket: {
      GET: [
        call('ListMultipartUploads', {
          need: 'write:name',
          parameters: ['uploads'],
          optional: uploadListParameters,
          serve: (it) => listUploads(main(), it),
        }),
      ],
      PUT: [
        call('CreateBucket', { need: 'write:name', serve: () => ({ status: 200, headers: { location: '/files' } }) }),
      ],
      POST: [
        call('DeleteObjects', { need: 'delete:name', parameters: ['delete'], serve: (it) => deleteObjects(files, it) }),
        other,
      ],
      DELETE: [other],
    },
    ofObject: {
      GET: [
        call('ListParts', {
          need: 'write:name',
          parameters: ['uploadId'],
          optional: partListParameters,
          serve: (it) => listParts(main(), it),
        }),
      ],
      PUT: [
        call('UploadPartCopy', {
          parameters: ofPart,
          isCopy: true,
          serve: (it) => uploadPartCopy(main(), it),
          ...write,
        }),
        call('UploadPart', {
          parameters: ofPart,
          inWorkers,
          serve: (it) => uploadPart(sessions.multipart, it),
          ...write,
        }),
        call('CopyObject', { isCopy: true, isConditional, serve: (it) => copyObject(main(), it), ...write }),
        call('PutObject', { isConditional, inWorkers, serve: (it) => putObject(files, it), ...write }),
      ],
      POST: [
        call('CreateMultipartUpload', { parameters: ['uploads'], serve: (it) => createUpload(main(), it), ...write }),
        call('CompleteMultipartUpload', {
          parameters: ['uploadId'],
          isConditional,
          serve: (it) => completeUpload(main(), it),
          ...write,
        }),
        other,
      ],
      DELETE: [
        call('AbortMultipartUpload', {
          need: 'write:name',
          parameters: ['uploadId'],
          serve: (it) => abortUpload(main(), it),
        }),
        call('DeleteObject', {
          need: 'delete:name',
          optional: ['versionId'],
          isConditional,
          inWorkers,
          serve: (it) => deleteObject(files, it),
        }),
      ],
    },
  };
}

function notImplemented({ exchange }: WriteRequest): never {
  throw new CairnError('unimplemented', `Cairn does not implement the S3 call ${exchange.method} on this path`);
}
