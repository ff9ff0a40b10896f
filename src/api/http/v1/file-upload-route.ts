// The single-file upload route. Worker threads also serve it for short forms.

import type { IncomingHttpHeaders } from 'node:http';
import { Type } from '@sinclair/typebox';
import { storeLimits } from '../../../base/limits/store.js';
import type { Cluster } from '../../../cluster/cluster.js';
import type { FileService } from '../../../names/file/file-service.js';
import { authorizeName } from '../../auth/principal.js';
import { writerOf } from '../../auth/writers.js';
import { changeConditions } from '../conditions.js';
import { wantedReplicas } from '../write-blob.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { storedFile, storedFileData } from './file-shapes.js';
import { readOnlyFilePart } from './multipart-body.js';
import { ifExistsQuery } from './schemas.js';
import { whenFile } from './when-file.js';

export interface FileUploadDeps {
  readonly files: Pick<FileService, 'upload'>;
  /** Rejects a write before the body is read. If absent, `files` rejects it later. */
  readonly cluster?: Pick<Cluster, 'refuseWrites'>;
}

export function fileUploadRoute({ files, cluster }: FileUploadDeps): ApiRoute {
  return apiRoute({
    method: 'POST',
    path: '/api/v1/files',
    need: 'write:name',
    isConditional: true,
    change: 'overwrite',
    summary: 'Upload a file, or a new version if the name exists',
    query: Type.Object(ifExistsQuery),
    takes: 'multipart/form-data',
    data: storedFile,
    async handle({ exchange, query, checkTag }) {
      cluster?.refuseWrites();
      const copiesMin = wantedReplicas(exchange);
      const { fileName, contentType, whole, body, close } = await readOnlyFilePart(exchange, 'file');
      // Once the whole body has arrived, store the file even if the client disconnects.
      const signal = whole === undefined ? exchange.signal : undefined;
      const writer = writerOf(exchange.principal);
      const options = { writer, ifExists: query.if_exists, when: whenFile(checkTag), contentType, copiesMin, signal };
      try {
        authorizeName(exchange.principal, 'write', fileName);
        return storedFileData(await files.upload(fileName, whole ?? body, options));
      } finally {
        await close();
      }
    },
  });
}

/** Whether the request declares a short, uncompressed body and has no precondition headers. */
export function isShortForm(headers: IncomingHttpHeaders): boolean {
  return (
    Number(headers['content-length']) <= storeLimits.packedBlobBytesMax &&
    headers['content-encoding'] === undefined &&
    changeConditions.every((name) => headers[name] === undefined)
  );
}
