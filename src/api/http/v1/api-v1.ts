// All routes of the file API, which implements the LumeoFS specification, and its OpenAPI document.

import type { ConversionDeps } from '../../trees/conversion-deps.js';
import { namedFileDownload } from '../named-file-route.js';
import { namedFileWrites } from '../named-file-writes.js';
import { jsonResponse } from '../response.js';
import type { Route } from '../router.js';
import { type UploadLinkDeps, uploadLinkRoutes } from '../upload-link-routes.js';
import { apiRoute, routerRows } from './api-route.js';
import { batchRoutes } from './batch-routes.js';
import { type ClusterRoutesDeps, clusterRoutes } from './cluster-routes.js';
import { deletedFileRoutes } from './deleted-file-routes.js';
import { digestRoutes } from './digest-routes.js';
import { type FileRoutesDeps, fileRoutes } from './file-routes.js';
import { folderRoutes } from './folder-routes.js';
import { openApiDocument } from './openapi.js';
import { tusRoutes } from './tus-routes.js';
import { type UploadRoutesDeps, uploadRoutes } from './upload-routes.js';

export type ApiV1Deps = ClusterRoutesDeps & FileRoutesDeps & ConversionDeps & UploadRoutesDeps & UploadLinkDeps;

export function apiV1Routes(deps: ApiV1Deps): Route[] {
  const routes = [
    batchRoutes,
    fileRoutes,
    deletedFileRoutes,
    digestRoutes,
    folderRoutes,
    uploadRoutes,
    uploadLinkRoutes,
    clusterRoutes,
  ].flatMap((routesOf) => routesOf(deps));
  routes.push(
    apiRoute({
      method: 'GET',
      path: '/api/v1/openapi.json',
      need: 'public',
      summary: 'Get this OpenAPI document',
      gives: 'application/json',
      handle: () => jsonResponse(200, document),
    }),
  );
  const document = openApiDocument([...routes, namedFileDownload, ...namedFileWrites(deps.files)], deps.version);
  return [...routerRows(routes), ...tusRoutes(deps)];
}
