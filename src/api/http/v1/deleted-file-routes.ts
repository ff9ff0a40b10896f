// Routes for deleted files in their grace period. They go by name, and show no digest, so only a restore makes content readable again.

import { Type } from '@sinclair/typebox';
import { formatTime } from '../../../base/clock.js';
import { type DeletedPosition, type DeletedVersion, noDeletedFile } from '../../../names/file/deleted-files.js';
import { checkFileName } from '../../../names/file/file-name.js';
import { cursorPageSize } from '../../../names/file/page.js';
import { type DataOperation, namespacesOf } from '../../auth/grants.js';
import { authorizeName, type Principal } from '../../auth/principal.js';
import { forSessions } from '../../auth/upload-access.js';
import { writerOf } from '../../auth/writers.js';
import { decodePageToken, encodePageToken } from '../../rpc/call/page-token.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { invalidParameter } from './check-shape.js';
import type { FileRoutesDeps } from './file-routes.js';
import { expiringData, fileDetails, fileDetailsData, listedFile, listedFileData } from './file-shapes.js';
import { pageQuery, time, version } from './schemas.js';
import { whenFile } from './when-file.js';

const deletedFile = Type.Object(
  { ...listedFile.properties, deleted_at: time, expires_at: time },
  { $id: 'DeletedFile' },
);

export function deletedFileRoutes({ files, cluster }: FileRoutesDeps): ApiRoute[] {
  return [
    apiRoute({
      method: 'GET',
      path: '/api/v1/deleted-files',
      need: 'read:report',
      summary: 'List the deleted files that can still be restored, sorted by name, and then newest first',
      query: Type.Object({
        prefix: Type.Optional(Type.String({ description: 'Lists the latest version of each file with this prefix' })),
        file_name: Type.Optional(Type.String({ description: 'Lists all deleted versions of this name' })),
        page_token: Type.Optional(Type.String()),
        page_size: pageQuery.page_size,
      }),
      data: Type.Object({ files: Type.Array(deletedFile), next_page_token: Type.Optional(Type.String()) }),
      async handle({ exchange, query: { prefix, file_name: name, page_token: token, page_size: size } }) {
        // A public namespace does not show what has been withdrawn from it.
        const principal = forSessions(exchange.principal);
        if (name !== undefined && prefix !== undefined)
          throw invalidParameter('prefix', 'must not be combined with file_name');
        if (name !== undefined) admit(principal, name, 'read');
        const of = name === undefined ? { prefix: prefix ?? '' } : { name };
        const list = `deleted ${JSON.stringify(of)}`;
        const { items, next } = await files.deleted.list({
          of,
          within: namespacesOf(principal, 'read', name ?? prefix),
          from: token ? positionOf(decodePageToken(list, token)) : undefined,
          limit: cursorPageSize(size),
        });
        return {
          files: items.map(deletedData),
          ...(next && { next_page_token: encodePageToken(list, bytesOf(next)) }),
        };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/deleted-files/restore',
      need: 'write:name',
      refusedInMaintenance: true,
      isConditional: true,
      summary: 'Restore a deleted file with all its versions, or add one of them as the next version of its name',
      body: Type.Object({ file_name: Type.String(), version: Type.Optional(version) }),
      data: fileDetails,
      async handle({ exchange: { principal }, body, preconditions }) {
        admit(principal, body.file_name, 'write', 'read');
        const options = { when: whenFile(preconditions), writer: writerOf(principal) };
        const restored = await files.restoreDeleted(body.file_name, body.version, options);
        return { ...fileDetailsData(restored, cluster.replicasMin()), ...expiringData(await files.expiring(restored)) };
      },
    }),
    apiRoute({
      method: 'DELETE',
      path: '/api/v1/deleted-files',
      need: 'delete:name',
      summary: 'Purge the deleted files of a name, so that they cannot be restored',
      query: Type.Object({ file_name: Type.String() }),
      async handle({ exchange, query: { file_name: name } }) {
        exchange.subjectName = name;
        admit(exchange.principal, name, 'delete');
        if (!(await files.deleted.purgeNamed(name))) throw noDeletedFile(name);
      },
    }),
  ];
}

function admit(principal: Principal, name: string, ...operations: DataOperation[]): void {
  checkFileName(name);
  for (const operation of operations) authorizeName(principal, operation, name);
}

function deletedData(each: DeletedVersion) {
  return { ...listedFileData(each), deleted_at: formatTime(each.deletedAt), expires_at: formatTime(each.expiresAt) };
}

function bytesOf({ key, version: number }: DeletedPosition): Uint8Array {
  return Buffer.concat([Buffer.from(`${number} `), key]);
}

function positionOf(bytes: Uint8Array): DeletedPosition {
  return { version: Number.parseInt(Buffer.from(bytes).toString(), 10), key: bytes.subarray(bytes.indexOf(0x20) + 1) };
}
