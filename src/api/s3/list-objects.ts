// ListObjects, ListObjectsV2 and ListObjectVersions: their parameters and their XML.

import { isAnonymous, noCredentials } from '../auth/principal.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse } from '../http/response.js';
import { decodePageToken, encodePageToken } from '../rpc/call/page-token.js';
import { type Bucket, objectTime, type S3Object } from './bucket.js';
import { type Listing, readListing } from './listing.js';
import { element, timeElement, xmlResponse } from './xml.js';

export async function listObjects(exchange: Exchange, name: string, bucket: Bucket): Promise<HttpResponse> {
  const listing = readListing(exchange, 'max-keys');
  const { parameter, countMax, request, text } = listing;
  const isV2 = parameter('list-type', /^2$/) !== undefined;
  const start = parameter(isV2 ? 'start-after' : 'marker');
  const token = isV2 ? parameter('continuation-token', /^.{0,8192}$/s) : undefined;
  const after = token ? Buffer.from(decodePageToken(`s3/${name}`, token)).toString() : (start ?? '');
  const page = await bucket.list(exchange, { after, ...request });
  const entries = page.entries.slice(0, countMax);
  const last = page.more ? entries.at(-1) : undefined;
  const next = last && ('file' in last ? last.file.key : last.folder) + (page.markerSuffix ?? '');

  const paging = isV2
    ? element('KeyCount', entries.length) +
      text('StartAfter', start || undefined) +
      element('ContinuationToken', token) +
      element('NextContinuationToken', next && encodePageToken(`s3/${name}`, Buffer.from(next)))
    : text('Marker', start ?? '') + text('NextMarker', next);
  const now = exchange.clock.now();
  let [objects, folders] = ['', ''];
  for (const entry of entries) {
    if ('file' in entry)
      objects += `<Contents>${text('Key', entry.file.key)}${attributesOf(entry.file, now)}</Contents>`;
    else folders += `<CommonPrefixes>${text('Prefix', entry.folder)}</CommonPrefixes>`;
  }
  return xmlResponse('ListBucketResult', headOf(name, listing, next !== undefined) + paging + objects + folders);
}

/** Lists each object's versions, newest first. That of an object without versions is called "null". */
export async function listVersions(exchange: Exchange, name: string, bucket: Bucket): Promise<HttpResponse> {
  // A writer that knows S3 expects an overwrite to take the earlier content out of public view.
  if (bucket.olderVersions && isAnonymous(exchange.principal)) throw noCredentials();
  const listing = readListing(exchange, 'max-keys');
  const { parameter, countMax, request, text } = listing;
  const [after, afterVersion] = [parameter('key-marker') ?? '', parameter('version-id-marker', /^(\d{0,15}|null)$/)];
  const page = await bucket.list(exchange, { after, ...request });
  const entries: ((typeof page.entries)[number] & { readonly isOld?: true })[] = [];
  const addOlder = async (latest: S3Object, before: number) => {
    const older = await bucket.olderVersions?.(latest, before, request.limit + 1 - entries.length);
    for (const file of older ?? []) entries.push({ file, isOld: true });
  };
  if (Number(afterVersion) > 0 && after.startsWith(request.prefix)) {
    const [first] = (await bucket.list(exchange, { prefix: after, delimiter: '', after: '', limit: 1 })).entries;
    if (first && 'file' in first && first.file.key === after) await addOlder(first.file, Number(afterVersion));
  }
  for (const entry of page.entries) {
    if (entries.push(entry) > request.limit) break;
    if ('file' in entry) await addOlder(entry.file, entry.file.version?.number ?? 0);
  }
  const shown = entries.slice(0, Math.min(countMax, request.limit));
  const last = page.more || entries.length > shown.length ? shown.at(-1) : undefined;
  const idOf = ({ version }: S3Object) => version?.number ?? 'null';
  const paging =
    text('KeyMarker', after) +
    element('VersionIdMarker', afterVersion ?? '') +
    text('NextKeyMarker', last && ('file' in last ? last.file.key : last.folder) + (page.markerSuffix ?? '')) +
    element('NextVersionIdMarker', last && 'file' in last ? idOf(last.file) : undefined);
  const now = exchange.clock.now();
  let [versions, folders] = ['', ''];
  for (const entry of shown) {
    if ('file' in entry) {
      const id =
        text('Key', entry.file.key) + element('VersionId', idOf(entry.file)) + element('IsLatest', !entry.isOld);
      versions += `<Version>${id}${attributesOf(entry.file, now)}</Version>`;
    } else folders += `<CommonPrefixes>${text('Prefix', entry.folder)}</CommonPrefixes>`;
  }
  return xmlResponse('ListVersionsResult', headOf(name, listing, last !== undefined) + paging + versions + folders);
}

function headOf(name: string, { terms, countMax }: Listing, isTruncated: boolean): string {
  return element('Name', name) + terms + element('MaxKeys', countMax) + element('IsTruncated', isTruncated);
}

function attributesOf(object: S3Object, now: number): string {
  const time = timeElement('LastModified', objectTime(object, now));
  return `${time}<ETag>${object.tag}</ETag><Size>${object.size}</Size><StorageClass>STANDARD</StorageClass>`;
}
