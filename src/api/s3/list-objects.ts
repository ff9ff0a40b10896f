// ListObjects, ListObjectsV2 and ListObjectVersions: their parameters and their XML.

import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse } from '../http/response.js';
import { decodePageToken, encodePageToken } from '../rpc/call/page-token.js';
import { type Bucket, objectTime, type S3Object } from './bucket.js';
import { encodeKey } from './signature.js';
import { element, xmlResponse } from './xml.js';

/** Longest prefix, delimiter or marker, in UTF-8: more than any key, and less than the metadata's limit. */
const listingTextBytesMax = 6000;

/** What all listings have in common. */
function readListing({ query }: Exchange, name: string) {
  const parameter = (key: string, pattern?: RegExp) => {
    const value = query.get(key) ?? undefined;
    if (value === undefined || (pattern?.test(value) ?? Buffer.byteLength(value) <= listingTextBytesMax)) return value;
    throw new CairnError('invalid_argument', `${key} is ${pattern ? `invalid: ${JSON.stringify(value)}` : 'too long'}`);
  };
  const encoding = parameter('encoding-type', /^(url)?$/i) || undefined;
  const maxKeys = Number(parameter('max-keys', /^\d{1,10}$/) ?? protocolLimits.filesCursorPageCountMax);
  const [prefix, delimiter] = [parameter('prefix') ?? '', parameter('delimiter') ?? ''];
  // Even a request for no keys must be authorized, and must name a version that exists.
  const limit = Math.max(1, Math.min(maxKeys, protocolLimits.filesCursorPageCountMax));
  const text = (tag: string, value: string | undefined) => element(tag, encoding && value ? encodeKey(value) : value);
  const head = (isTruncated: boolean) =>
    element('Name', name) +
    text('Prefix', prefix) +
    text('Delimiter', delimiter || undefined) +
    element('MaxKeys', maxKeys) +
    element('EncodingType', encoding && 'url') +
    element('IsTruncated', isTruncated);
  return { parameter, maxKeys, request: { prefix, delimiter, limit }, text, head };
}

export async function listObjects(exchange: Exchange, name: string, bucket: Bucket): Promise<HttpResponse> {
  const { parameter, maxKeys, request, text, head } = readListing(exchange, name);
  const isV2 = parameter('list-type', /^2$/) !== undefined;
  const start = parameter(isV2 ? 'start-after' : 'marker');
  const token = isV2 ? parameter('continuation-token', /^.{0,8192}$/s) : undefined;
  const after = token ? Buffer.from(decodePageToken(`s3/${name}`, token)).toString() : (start ?? '');
  const page = await bucket.list(exchange, { after, ...request });
  const entries = page.entries.slice(0, maxKeys);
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
  return xmlResponse('ListBucketResult', head(next !== undefined) + paging + objects + folders);
}

/** Lists each object's versions, newest first. That of an object without versions is called "null". */
export async function listVersions(exchange: Exchange, name: string, bucket: Bucket): Promise<HttpResponse> {
  const { parameter, maxKeys, request, text, head } = readListing(exchange, name);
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
  const shown = entries.slice(0, Math.min(maxKeys, request.limit));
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
  return xmlResponse('ListVersionsResult', head(last !== undefined) + paging + versions + folders);
}

function attributesOf(object: S3Object, now: number): string {
  const time = `${formatTime(objectTime(object, now)).slice(0, -1)}.000Z`;
  return `<LastModified>${time}</LastModified><ETag>${object.tag}</ETag><Size>${object.size}</Size><StorageClass>STANDARD</StorageClass>`;
}
