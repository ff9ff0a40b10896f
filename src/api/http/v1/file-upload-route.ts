// The upload of one file in a form.

import { Type } from '@sinclair/typebox';
import type { Cluster } from '../../../cluster/cluster.js';
import type { FileService } from '../../../names/file/file-service.js';
import type { UploadOptions } from '../../../names/file/pending-version.js';
import { authorizeName } from '../../auth/principal.js';
import { writerOf } from '../../auth/writers.js';
import { wantedReplicas } from '../write-blob.js';
import { type ApiCall, type ApiRoute, apiRoute } from './api-route.js';
import { invalidParameter } from './check-shape.js';
import { storedFile, storedFileData } from './file-shapes.js';
import { readOnlyFilePart } from './multipart-body.js';
import { copiesHeader, formFile, ifExistsQuery } from './schemas.js';
import { whenFile } from './when-file.js';

export interface FileUploadDeps {
  readonly files: Pick<FileService, 'upload'>;
  /** Rejects a write before the body is read. If absent, `files` rejects it later. */
  readonly cluster?: Pick<Cluster, 'refuseWrites'>;
}

/** Throws during maintenance. A worker has to ask the main thread. */
export interface WriteGuard {
  refuseWrites(): void | Promise<void>;
}

/** The headers that `uploadOptions` reads. */
export const uploadHeaders = {
  'cairn-checksum': 'sha256:<hex>. Other content is refused',
  'idempotency-key': 'A retry with the same key gets the first response, and adds no version',
  ...copiesHeader,
};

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
    form: Type.Object({ file: formFile }),
    headers: uploadHeaders,
    data: storedFile,
    async handle(call) {
      const { exchange } = call;
      cluster?.refuseWrites();
      const options = uploadOptions(call);
      const { fileName, contentType, whole, body, close } = await readOnlyFilePart(exchange, 'file');
      // Once the whole body has arrived, store the file even if the client disconnects.
      const signal = whole === undefined ? exchange.signal : undefined;
      try {
        authorizeName(exchange.principal, 'write', fileName);
        return storedFileData(await files.upload(fileName, whole ?? body, { contentType, signal, ...options }));
      } finally {
        await close();
      }
    },
  });
}

/** What the headers and the query of an upload ask for. */
export function uploadOptions({
  exchange,
  query,
  checkTag,
}: ApiCall<{ if_exists?: 'version' | 'fail' }, unknown>): UploadOptions {
  return {
    writer: writerOf(exchange.principal),
    ifExists: query.if_exists,
    when: whenFile(checkTag),
    copiesMin: wantedReplicas(exchange),
    idempotencyKey: exchange.header('idempotency-key') || undefined,
    expectedSha256: sha256Of(exchange.header('cairn-checksum')),
  };
}

function sha256Of(checksum: string | undefined): string | undefined {
  if (checksum === undefined || /^sha256:[0-9a-f]{64}$/i.test(checksum)) return checksum?.slice(-64).toLowerCase();
  throw invalidParameter('cairn-checksum', 'must be sha256:<64 hex digits>');
}
