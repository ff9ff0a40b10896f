// Routes for files, their versions and their chunks.

import { Type } from '@sinclair/typebox';
import { parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gcLimits } from '../../../base/limits/gc.js';
import { coverNothingUnder } from '../../../base/names/namespace.js';
import { writerProperty } from '../../../base/names/writer.js';
import type { Random } from '../../../base/random.js';
import { deletesAllVersions } from '../../../base/unknown-names.js';
import type { Cluster } from '../../../cluster/cluster.js';
import { type FileInfo, fileNotFound } from '../../../names/file/file-info.js';
import { destinationName } from '../../../names/file/file-name.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { Condition } from '../../../names/file/version-adder.js';
import { prunedDetails } from '../../audit/audit-entry.js';
import { authorizeFile, openFileAs } from '../../auth/file-access.js';
import { type DataOperation, namespacesOf } from '../../auth/grants.js';
import { authorizeName, type Principal } from '../../auth/principal.js';
import { visibleHash } from '../../auth/visible-hash.js';
import { visibleWriter, writerOf } from '../../auth/writers.js';
import { type ApiCall, type ApiRoute, apiRoute } from './api-route.js';
import { invalidParameter } from './check-shape.js';
import { fileContentRoute } from './file-content-route.js';
import {
  chunkData,
  digest,
  expiringData,
  fileDetails,
  fileDetailsData,
  listedChunk,
  listedFile,
  listedFileData,
  pageOf,
} from './file-shapes.js';
import { fileUploadRoute } from './file-upload-route.js';
import {
  chunksQuery,
  count,
  ifExistsQuery,
  pageData,
  pageQuery,
  purgeQuery,
  s3Headers,
  version,
  versionQuery,
} from './schemas.js';
import { uploadHeaders, uploadOptions } from './upload-options.js';
import { whenFile } from './when-file.js';

export interface FileRoutesDeps {
  readonly files: NamedFiles;
  readonly cluster: Pick<Cluster, 'replicasMin'>;
  /** Generates multipart boundaries. */
  readonly random: Random;
  /** Whether there is an audit log, which costs each deletion a lookup of the name. */
  readonly isAudited?: boolean | undefined;
}

/** See `KeepRule`. */
const keepRule = {
  keep_last: Type.Optional(count),
  keep_daily: Type.Optional(count),
  keep_weekly: Type.Optional(count),
  keep_monthly: Type.Optional(count),
  keep_within_seconds: Type.Optional(count),
};
const cursor = Type.String({
  description: 'The last name of the previous page, or empty for the first. The response then has `more`, and no total',
});
const folder = Type.Object({ folder_name: Type.String() }, { $id: 'Folder' });
const unreadable = Type.Optional(Type.Boolean({ description: 'True if the caller may read no name with this prefix' }));

function unreadableData(within: readonly string[] | undefined, prefix = '') {
  return coverNothingUnder(within, prefix) ? { unreadable: true } : {};
}

/** The request's file, if the caller may do this to it. `when` checks that again, and the preconditions of a change. */
async function accessTo(
  files: NamedFiles,
  { exchange, path, preconditions }: Pick<ApiCall<unknown, unknown>, 'exchange' | 'path' | 'preconditions'>,
  operation: DataOperation,
): Promise<{ readonly fileId: string; readonly when: Condition }> {
  const fileId = path('file_id');
  const checkRights = await authorizeFile(files, exchange.principal, operation, fileId);
  const when: Condition = (current) => {
    checkRights?.(current);
    if (operation !== 'read') whenFile(preconditions)?.(current);
  };
  return { fileId, when };
}

export function fileRoutes(deps: FileRoutesDeps): ApiRoute[] {
  return [...collectionRoutes(deps), ...contentRoutes(deps), ...versionRoutes(deps)];
}

function collectionRoutes({ files, cluster }: FileRoutesDeps): ApiRoute[] {
  return [
    fileUploadRoute({ files }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/files',
      need: 'read:name',
      summary: 'List files, sorted by name, by page number or with a cursor',
      query: Type.Object({ ...pageQuery, prefix: Type.Optional(Type.String()), after: Type.Optional(cursor) }),
      data: Type.Union([
        Type.Object({ ...pageData, files: Type.Array(listedFile), unreadable }),
        Type.Object({ files: Type.Array(listedFile), more: Type.Boolean(), unreadable }),
      ]),
      async handle({ exchange, query: { prefix, after, page = 1, page_size: pageSize } }) {
        const within = namespacesOf(exchange.principal, 'read');
        if (after !== undefined) {
          if (page !== 1) throw invalidParameter('page', 'must not be combined with after');
          const { items, more } = await files.listAfter({ prefix, after, pageSize, within });
          return { files: items.map(listedFileData), more, ...unreadableData(within, prefix) };
        }
        const found = await files.list({ prefix, page, pageSize, within });
        return { ...pageOf(found), files: found.items.map(listedFileData), ...unreadableData(within, prefix) };
      },
    }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/folders',
      need: 'read:name',
      summary: 'List the files and folders directly under a prefix, sorted by name; "/" separates folders',
      query: Type.Object({
        prefix: Type.Optional(Type.String()),
        after: Type.Optional(Type.String()),
        page_size: pageQuery.page_size,
      }),
      data: Type.Object({ entries: Type.Array(Type.Union([listedFile, folder])), more: Type.Boolean(), unreadable }),
      async handle({ exchange, query: { prefix = '', after, page_size: pageSize } }) {
        const within = namespacesOf(exchange.principal, 'read');
        const { entries, more } = await files.folder({ prefix, after, pageSize, within });
        return {
          entries: entries.map((entry) =>
            'file' in entry ? listedFileData(entry.file) : { folder_name: entry.folder },
          ),
          more,
          ...unreadableData(within, prefix),
        };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/stored',
      need: 'write:name',
      refusedInMaintenance: true,
      isConditional: true,
      summary: 'Create a file or a new version from a manifest whose chunks are already stored',
      body: Type.Object({
        file_name: Type.String(),
        manifest: digest,
        content_type: Type.Optional(Type.String()),
        s3_headers: s3Headers,
        ...ifExistsQuery,
      }),
      data: fileDetails,
      headers: uploadHeaders,
      async handle(call) {
        const { body, exchange } = call;
        authorizeName(exchange.principal, 'write', body.file_name);
        const options = uploadOptions(call, { ifExists: body.if_exists, contentType: body.content_type });
        const info = await files.addStored(body.file_name, parseHash(body.manifest), {
          signal: exchange.signal,
          ...options,
          s3Headers: body.s3_headers,
        });
        return fileDetailsData(info, cluster.replicasMin());
      },
    }),
  ];
}

function contentRoutes({ files, cluster, random, isAudited }: FileRoutesDeps): ApiRoute[] {
  return [
    fileContentRoute({ files, random }),
    apiRoute({
      method: 'DELETE',
      path: '/api/v1/files/{file_id}',
      need: 'delete:name',
      isConditional: true,
      advise: () => deletesAllVersions,
      summary: 'Delete a file and all its versions',
      query: Type.Object({
        file_name: Type.Optional(Type.String({ description: 'Deletes the file only if it still has this name' })),
        version: Type.Optional(
          Type.Integer({ ...version, description: 'Deletes the file only if this is its only version' }),
        ),
        expected_version: Type.Optional(
          Type.Integer({ ...version, description: 'Deletes the file only if this is its latest version' }),
        ),
        ...purgeQuery,
      }),
      async handle(call) {
        const { fileId, when } = await accessTo(files, call, 'delete');
        if (isAudited) call.exchange.subjectName = (await files.info(fileId)).name;
        const { file_name: name, version, expected_version: expected } = call.query;
        const hasOthers = version !== undefined && (await files.versions(fileId, { pageSize: 1 })).total > 1;
        await files.delete(fileId, {
          purges: call.query.purge,
          when(current) {
            when(current);
            if (name !== undefined && name !== current?.name) throw fileNotFound(fileId);
            if (expected !== undefined && expected !== current?.version) {
              throw new CairnError('failed_precondition', `the latest version of the file is not ${expected}`);
            }
            if (hasOthers || (version !== undefined && version !== current?.version)) {
              throw invalidParameter(
                'version',
                "is not the file's only version: prune old versions, or omit it to delete all",
              );
            }
          },
        });
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/{file_id}/rename',
      need: 'delete:name',
      refusedInMaintenance: true,
      isConditional: true,
      summary: 'Rename a file, keeping its id and versions; never replaces another file',
      body: Type.Object({ file_name: Type.String() }),
      data: fileDetails,
      async handle({ body: { file_name: destination }, ...call }) {
        const { exchange } = call;
        exchange.newName = destination;
        const { fileId, when } = await accessTo(files, call, 'delete');
        const newName = destination.endsWith('/')
          ? destinationName((await openFileAs(files, exchange.principal, fileId, {})).info.name, destination)
          : destination;
        exchange.newName = newName;
        authorizeName(exchange.principal, 'write', newName);
        const renamed = await files.mover.rename(fileId, newName, (current) => {
          when(current);
          exchange.subjectName = current!.name;
          // The caller may be able to read the file under its new name.
          authorizeName(exchange.principal, 'read', current!.name);
        });
        return { ...fileDetailsData(renamed, cluster.replicasMin()), ...expiringData(renamed.expiring) };
      },
    }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/files/{file_id}/info',
      need: 'read:name',
      summary: "Get a file's metadata",
      query: versionQuery,
      data: fileDetails,
      async handle({ exchange, path, query }) {
        const { info } = await openFileAs(files, exchange.principal, path('file_id'), query);
        return {
          ...fileDetailsData(info, cluster.replicasMin()),
          ...(info.s3Headers && { s3_headers: info.s3Headers }),
        };
      },
    }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/files/{file_id}/chunks',
      need: 'read:name',
      summary: "List a file's chunks in order",
      query: Type.Object({ ...chunksQuery, version: Type.Optional(version) }),
      data: Type.Object({ ...pageData, chunks: Type.Array(listedChunk) }),
      async handle({ query: { page, page_size: pageSize, version }, ...call }) {
        const { info } = await openFileAs(files, call.exchange.principal, call.path('file_id'), { version });
        const found = await files.chunks(info.fileId, { page, pageSize, version: info.version });
        return { ...pageOf(found), chunks: found.items.map(chunkData) };
      },
    }),
  ];
}

function versionRoutes({ files, cluster, isAudited }: FileRoutesDeps): ApiRoute[] {
  const visibleDetails = (principal: Principal, info: FileInfo) =>
    fileDetailsData({ ...info, manifest: visibleHash(principal, info.name, info.manifest) }, cluster.replicasMin());
  return [
    apiRoute({
      method: 'GET',
      path: '/api/v1/files/{file_id}/versions',
      need: 'read:name',
      summary: "List a file's versions, newest first",
      query: Type.Object(pageQuery),
      data: Type.Object({ ...pageData, versions: Type.Array(fileDetails) }),
      async handle({ query: { page, page_size: pageSize }, ...call }) {
        const { fileId, when } = await accessTo(files, call, 'read');
        const found = await files.versions(fileId, { page, pageSize });
        when(found.items[0]);
        const versions = found.items.map((info) => ({
          ...fileDetailsData(info, cluster.replicasMin()),
          ...writerProperty(visibleWriter(call.exchange.principal, info)),
        }));
        return { ...pageOf(found), versions };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/{file_id}/versions/{version}/restore',
      need: 'write:name',
      refusedInMaintenance: true,
      isConditional: true,
      summary: 'Restore an earlier version by adding it as a new version',
      data: fileDetails,
      async handle({ exchange, path, preconditions }) {
        const { fileId, when } = await accessTo(files, { exchange, path, preconditions }, 'write');
        const number = /^\d{1,15}$/.test(path('version')) ? Number(path('version')) : 0;
        if (number === 0) throw invalidParameter('version', 'must be a positive integer');
        const writer = writerOf(exchange.principal);
        const restored = await files.restore(fileId, number, { when, writer });
        return { ...visibleDetails(exchange.principal, restored), ...expiringData(await files.expiring(restored)) };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/{file_id}/versions/prune',
      need: 'delete:name',
      summary: 'Delete the versions that no keep rule selects; the latest is always kept',
      body: Type.Object({ ...keepRule, dry_run: Type.Optional(Type.Boolean()), before: Type.Optional(version) }),
      data: Type.Object({ versions: Type.Array(fileDetails), more: Type.Boolean() }),
      async handle({ body, ...call }) {
        const { exchange } = call;
        if (body.dry_run) exchange.auditDetails = { dry_run: true };
        const { fileId, when } = await accessTo(files, call, 'delete');
        if (isAudited) exchange.subjectName = (await files.info(fileId)).name;
        const { keep_last: last, keep_daily: daily, keep_weekly: weekly, keep_monthly: monthly } = body;
        const rule = { last, daily, weekly, monthly, withinSeconds: body.keep_within_seconds };
        const pruned = await files.prune(fileId, rule, { before: body.before, isDryRun: body.dry_run, when });
        exchange.auditDetails = { ...exchange.auditDetails, ...prunedDetails(pruned) };
        const more = pruned.length === gcLimits.prunedPerTxnCountMax;
        return { versions: pruned.map((info) => visibleDetails(exchange.principal, info)), more };
      },
    }),
  ];
}
