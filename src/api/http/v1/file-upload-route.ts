// The upload of one file in a form.

import { Type } from '@sinclair/typebox';
import type { NamedFiles } from '../../../names/file/named-files.js';
import { authorizeName } from '../../auth/principal.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { storedFile, storedFileData } from './file-shapes.js';
import { readOnlyFilePart } from './multipart-body.js';
import { formFile, ifExistsQuery } from './schemas.js';
import { uploadHeaders, uploadOptions } from './upload-options.js';

export interface FileUploadDeps {
  readonly files: Pick<NamedFiles, 'upload'>;
}

export function fileUploadRoute({ files }: FileUploadDeps): ApiRoute {
  return apiRoute({
    method: 'POST',
    path: '/api/v1/files',
    need: 'write:name',
    refusedInMaintenance: true,
    inWorkers: 'unlessTracing',
    isConditional: true,
    summary: 'Upload a file, or a new version if the name exists',
    query: Type.Object(ifExistsQuery),
    takes: 'multipart/form-data',
    form: Type.Object({ file: formFile }),
    headers: uploadHeaders,
    data: storedFile,
    async handle(call) {
      const { exchange } = call;
      const { fileName, contentType, whole, body, close } = await readOnlyFilePart(exchange, 'file');
      // Once the whole body has arrived, store the file even if the client disconnects.
      const signal = whole === undefined ? exchange.signal : undefined;
      try {
        authorizeName(exchange.principal, 'write', fileName);
        const options = uploadOptions(call, { ifExists: call.query.if_exists, contentType });
        return storedFileData(await files.upload(fileName, whole ?? body, { signal, ...options }));
      } finally {
        await close();
      }
    },
  });
}
