// Routes that report the BLAKE3 digest of a file's whole content.

import { type Static, Type } from '@sinclair/typebox';
import { concurrently } from '../../../base/async/concurrently.js';
import { formatHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { fileLimits } from '../../../base/limits/file.js';
import { refusalMark } from '../../audit/audit-entry.js';
import { openFileAs } from '../../auth/file-access.js';
import type { Exchange } from '../exchange.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import type { FileRoutesDeps } from './file-routes.js';
import { digest } from './file-shapes.js';
import { keepAliveQuery } from './keep-alive.js';
import { count, version, versionQuery } from './schemas.js';

const fileVersion = Type.Object({ file_id: Type.String(), ...versionQuery.properties });

export function digestRoutes({ files }: Pick<FileRoutesDeps, 'files'>): ApiRoute[] {
  async function intactDigestOf(exchange: Exchange, wanted: Static<typeof fileVersion>) {
    const { principal, signal } = exchange;
    try {
      const { info } = await openFileAs(files, principal, wanted.file_id, wanted);
      const found = await files.digests.ofIntact(info, signal);
      return found === undefined ? null : formatHash(found.hash);
    } catch (error) {
      if (errorCode(error) !== 'not_found') throw error;
      exchange.refusal ??= refusalMark(error);
      return null;
    }
  }
  return [
    apiRoute({
      method: 'GET',
      path: '/api/v1/files/{file_id}/digest',
      need: 'read:name',
      summary: "Get the BLAKE3 digest of a file's content; the first request for a version may read all of it",
      query: Type.Object({ ...versionQuery.properties, ...keepAliveQuery }),
      data: Type.Object({ digest, file_size: count, version }),
      async handle({ exchange, path, query }) {
        const { info } = await openFileAs(files, exchange.principal, path('file_id'), query);
        const { hash } = await files.digests.of(info, exchange.signal);
        return { digest: formatHash(hash), file_size: info.size, version: info.version };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/batch/digests',
      need: 'read:name',
      summary: 'Get the digests of several files, in request order; null stands for one that is missing or unreadable',
      query: Type.Object(keepAliveQuery),
      body: Type.Object({ files: Type.Array(fileVersion, { maxItems: callLimits.batchFilesCountMax }) }),
      data: Type.Object({ digests: Type.Array(Type.Union([digest, Type.Null()])) }),
      handle: async ({ exchange, body }) => ({
        digests: await concurrently(body.files, fileLimits.fileDigestsConcurrencyMax, exchange.signal, (wanted) =>
          intactDigestOf(exchange, wanted),
        ),
      }),
    }),
  ];
}
