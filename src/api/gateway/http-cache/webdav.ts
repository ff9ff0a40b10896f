// The part of WebDAV (RFC 4918) that cache clients use before they read or write: sccache looks up and creates the
// folders above a key. Keys are flat, so every folder exists, and none can be listed.

import { dateAt } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { type CacheKeyName, storedNameOf } from '../../../names/cache-key/cache-key.js';
import { keysToRead } from '../../auth/key-access.js';
import type { Exchange } from '../../http/exchange.js';
import type { HttpResponse } from '../../http/response.js';
import type { GatewayReading } from '../gateway-deps.js';
import { readStoredKeys } from '../keyed-values.js';

/** Serves PROPFIND. A path that ends with a slash is a folder. The response has the same properties for any request. */
export async function findProperties(
  deps: GatewayReading,
  exchange: Exchange,
  name: CacheKeyName,
): Promise<HttpResponse> {
  if (exchange.path.endsWith('/')) {
    if (exchange.header('depth') !== '0') {
      throw new CairnError('permission_denied', 'the folders of a cache cannot be listed: send Depth: 0');
    }
    return multiStatus(exchange.path, 0, '<D:resourcetype><D:collection/></D:resourcetype>');
  }
  const keys = keysToRead(exchange.principal, name).map(storedNameOf);
  const cacheKey = (await readStoredKeys(deps, keys)).find((found) => found !== undefined);
  if (cacheKey === undefined) throw new CairnError('not_found', 'key not found');
  const properties = `<D:resourcetype/><D:getcontentlength>${cacheKey.blob.size}</D:getcontentlength>`;
  return multiStatus(exchange.path, cacheKey.writtenAt, properties);
}

function multiStatus(path: string, modifiedAt: number, properties: string): HttpResponse {
  const href = path.replace(/[&<>]/g, encodeURIComponent);
  const modified = `<D:getlastmodified>${dateAt(modifiedAt).toUTCString()}</D:getlastmodified>`;
  const body = Buffer.from(
    '<?xml version="1.0" encoding="utf-8"?>\n' +
      `<D:multistatus xmlns:D="DAV:"><D:response><D:href>${href}</D:href><D:propstat>` +
      `<D:prop>${properties}${modified}</D:prop><D:status>HTTP/1.1 200 OK</D:status>` +
      '</D:propstat></D:response></D:multistatus>\n',
  );
  return { status: 207, headers: { 'content-type': 'application/xml; charset=utf-8' }, body };
}
