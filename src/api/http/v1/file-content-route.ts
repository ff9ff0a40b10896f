// The route of a file's bytes, which workers serve, too.

import type { Random } from '../../../base/random.js';
import type { FileService } from '../../../names/file/file-service.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { downloadFile } from './download-file.js';
import { versionQuery } from './schemas.js';

export interface FileContentDeps {
  readonly files: Pick<FileService, 'open'>;
  /** Makes boundaries between parts of answers. */
  readonly random: Random;
}

export function fileContentRoute({ files, random }: FileContentDeps): ApiRoute {
  return apiRoute({
    method: 'GET',
    path: '/api/v1/files/{file_id}',
    need: 'read',
    summary: 'The bytes of a file',
    query: versionQuery,
    gives: 'application/octet-stream',
    handle: async ({ exchange, path, query }) =>
      downloadFile(exchange, random, await files.open(path('file_id'), query)),
  });
}
