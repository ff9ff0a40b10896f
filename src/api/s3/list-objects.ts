// ListObjects and ListObjectsV2: their parameters and their XML.

import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse } from '../http/response.js';
import { decodePageToken, encodePageToken } from '../rpc/call/page-token.js';
import { type Bucket, objectTag, objectTime, type S3Object } from './bucket.js';
import { encodeKey } from './signature.js';
import { element, xmlResponse } from './xml.js';

/** Longest prefix, delimiter or marker, in UTF-8: more than any key, and less than the metadata's limit. */
const listingTextBytesMax = 6000;

export const listingParameters = [
  'list-type',
  'prefix',
  'delimiter',
  'max-keys',
  'encoding-type',
  'marker',
  'start-after',
  'continuation-token',
  'fetch-owner',
];

export async function listObjects(exchange: Exchange, name: string, bucket: Bucket): Promise<HttpResponse> {
  const { query } = exchange;
  const parameter = (key: string, pattern?: RegExp) => {
    const value = query.get(key) ?? undefined;
    if (value === undefined || (pattern?.test(value) ?? Buffer.byteLength(value) <= listingTextBytesMax)) return value;
    throw new CairnError('invalid_argument', `${key} is ${pattern ? `invalid: ${JSON.stringify(value)}` : 'too long'}`);
  };
  const isV2 = parameter('list-type', /^2$/) !== undefined;
  const encoding = parameter('encoding-type', /^(url)?$/i) || undefined;
  const maxKeys = Number(parameter('max-keys', /^\d{1,10}$/) ?? protocolLimits.filesCursorPageCountMax);
  const [prefix, delimiter] = [parameter('prefix') ?? '', parameter('delimiter') ?? ''];
  const start = parameter(isV2 ? 'start-after' : 'marker');
  const token = isV2 ? parameter('continuation-token', /^.{0,8192}$/s) : undefined;
  const after = token ? Buffer.from(decodePageToken(`s3/${name}`, token)).toString() : (start ?? '');
  // Even a request for no keys must be authorized, and must name a version that exists.
  const limit = Math.max(1, Math.min(maxKeys, protocolLimits.filesCursorPageCountMax));
  const page = await bucket.list(exchange, { prefix, delimiter, after, limit });
  const entries = page.entries.slice(0, maxKeys);
  const last = page.more ? entries.at(-1) : undefined;
  const next = last && ('file' in last ? last.file.key : last.folder) + (page.markerSuffix ?? '');

  const text = (tag: string, value: string | undefined) => element(tag, encoding && value ? encodeKey(value) : value);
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
  const head = [
    element('Name', name),
    text('Prefix', prefix),
    text('Delimiter', delimiter || undefined),
    element('MaxKeys', maxKeys),
    element('EncodingType', encoding && 'url'),
    element('IsTruncated', next !== undefined),
  ];
  return xmlResponse('ListBucketResult', head.join('') + paging + objects + folders);
}

function attributesOf(object: S3Object, now: number): string {
  const time = `${formatTime(objectTime(object, now)).slice(0, -1)}.000Z`;
  const tag = objectTag(object);
  return `<LastModified>${time}</LastModified><ETag>${tag}</ETag><Size>${object.size}</Size><StorageClass>STANDARD</StorageClass>`;
}
