// Resolves a bucket's address from an `s3://BUCKET/FOLDER` URL and the standard AWS settings.

import { partition } from '@aws-sdk/core/client';
import { CairnError } from '../../../base/errors.js';
import { type AwsSettings, configuredEndpoint, isEnabled } from './aws-settings.js';
import { readUploadOptions, type UploadOptions, uploadParameters } from './upload-options.js';

/** Longest key prefix in a bucket. S3 allows 1,024 bytes for the whole key. */
const objectFolderBytesMax = 512;

export interface BucketAddress {
  readonly bucket: string;
  /** The prefix of all object names: empty, or ending in `/`. */
  readonly folder: string;
  /** The server that requests go to, and the path before the names of objects. */
  readonly origin: URL;
  readonly path: string;
  readonly region: string;
  /** Whether the endpoint is Amazon S3. */
  readonly isAmazon: boolean;
  readonly uploads: UploadOptions;
}

const parameters = ['endpoint', 'region', 'style', ...uploadParameters];

/**
 * Parses `s3://BUCKET/FOLDER?endpoint=URL&region=NAME&style=path|virtual`. Missing parameters come from the settings,
 * and the endpoint defaults to Amazon S3. Other servers use path-style addressing unless `style` is `virtual`.
 * Errors do not quote the URL, in case it contains credentials.
 */
export function bucketAddress(url: string, settings: AwsSettings): BucketAddress {
  const { variables, profile } = settings;
  const refuse = (reason: string) => new CairnError('invalid_argument', `cannot use the bucket URL: ${reason}`);
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed?.protocol !== 's3:') throw refuse('expected s3://BUCKET/FOLDER');
  const bucket = parsed.hostname;
  if (!/^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i.test(bucket) || parsed.host !== bucket || parsed.username !== '') {
    throw refuse('invalid bucket name; credentials and endpoints do not belong in the host');
  }
  const folder = decodeFolder(parsed.pathname);
  if (folder === undefined) throw refuse('a percent sign in the folder name must be written as %25');
  if (Buffer.byteLength(folder) > objectFolderBytesMax) throw refuse('the folder name is too long');
  const given = parsed.searchParams;
  const unknown = [...given.keys()].find((name) => !parameters.includes(name));
  if (unknown !== undefined) throw refuse(`unknown parameter ${unknown}: expected one of ${parameters.join(', ')}`);

  const endpoint = given.get('endpoint') ?? configuredEndpoint(settings, 's3');
  const region = given.get('region') ?? variables.AWS_REGION ?? variables.AWS_DEFAULT_REGION ?? profile.region;
  if (endpoint === undefined && region === undefined) {
    throw refuse(
      'set AWS_ENDPOINT_URL to the address of your object store, or AWS_REGION to the region of an Amazon bucket',
    );
  }
  const origin = parseEndpoint(endpoint ?? amazonEndpoint(region!, settings));
  const base = origin.pathname.replace(/\/$/, '');
  const isAmazon = endpoint === undefined || /\.amazonaws\.com(\.cn)?$/.test(origin.hostname);
  const style = given.get('style') ?? (isAmazon && !bucket.includes('.') ? 'virtual' : 'path');
  if (style !== 'path' && style !== 'virtual') throw refuse('style must be path or virtual');
  if (style === 'virtual') {
    const host = `${bucket}.${origin.hostname}`;
    // The assignment has no effect if the host is an IP address.
    origin.hostname = host;
    if (origin.hostname !== host) throw refuse(`style=virtual requires a host name, not ${origin.hostname}`);
  }
  return {
    bucket,
    folder: folder === '' ? '' : `${folder}/`,
    origin: new URL(origin.origin),
    path: style === 'virtual' ? `${base}/` : `${base}/${bucket}/`,
    region: region ?? 'us-east-1',
    isAmazon,
    uploads: readUploadOptions(given),
  };
}

function amazonEndpoint(region: string, settings: AwsSettings): string {
  const fips = isEnabled(settings, 'use_fips_endpoint') ? '-fips' : '';
  const dualStack = isEnabled(settings, 'use_dualstack_endpoint') ? '.dualstack' : '';
  return `https://s3${fips}${dualStack}.${region}.${partition(region).dnsSuffix}`;
}

/** Undefined if the percent-encoding is invalid. */
function decodeFolder(path: string): string | undefined {
  try {
    return decodeURIComponent(path).replace(/^\/+|\/+$/g, '');
  } catch {
    return undefined;
  }
}

/** Fails with `invalid_argument` unless the text is an HTTP or HTTPS URL without credentials or a query. */
export function parseEndpoint(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isHttp = url?.protocol === 'http:' || url?.protocol === 'https:';
  if (url === undefined || !isHttp || url.username + url.password !== '' || url.search !== '') {
    const shown = /[@?]/.test(text) ? 'with credentials or a query' : JSON.stringify(text);
    throw new CairnError('invalid_argument', `invalid endpoint ${shown}: expected http://HOST:PORT`);
  }
  return url;
}
