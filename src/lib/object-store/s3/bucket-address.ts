// Resolves a bucket's address from an `s3://BUCKET/FOLDER` URL and the standard AWS settings.

import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { AwsSettings } from './aws-settings.js';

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
}

const parameters = ['endpoint', 'region', 'style'];

/**
 * Parses `s3://BUCKET/FOLDER?endpoint=URL&region=NAME&style=path|virtual`. Missing parameters come from the settings,
 * and the endpoint defaults to Amazon S3. Other servers use path-style addressing unless `style` is `virtual`.
 */
export function bucketAddress(url: string, { variables, profile }: AwsSettings): BucketAddress {
  const refuse = (reason: string) => new CairnError('invalid_argument', `${JSON.stringify(url)}: ${reason}`);
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed?.protocol !== 's3:') throw refuse('expected s3://BUCKET/FOLDER');
  const bucket = parsed.hostname;
  if (!/^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i.test(bucket) || parsed.host !== bucket || parsed.username !== '') {
    throw refuse('invalid bucket name; credentials and endpoints do not belong in the host');
  }
  const folder = decodeFolder(parsed.pathname);
  if (folder === undefined) throw refuse('a percent sign in the folder name must be written as %25');
  if (Buffer.byteLength(folder) > limits.objectFolderBytesMax) throw refuse('the folder name is too long');
  const given = parsed.searchParams;
  const unknown = [...given.keys()].find((name) => !parameters.includes(name));
  if (unknown !== undefined) throw refuse(`unknown parameter ${unknown}: expected one of ${parameters.join(', ')}`);

  const endpoint =
    given.get('endpoint') ?? variables.AWS_ENDPOINT_URL_S3 ?? variables.AWS_ENDPOINT_URL ?? profile.get('endpoint_url');
  const region = given.get('region') ?? variables.AWS_REGION ?? variables.AWS_DEFAULT_REGION ?? profile.get('region');
  if (endpoint === undefined && region === undefined) {
    throw refuse(
      'set AWS_ENDPOINT_URL to the address of your object store, or AWS_REGION to the region of an Amazon bucket',
    );
  }
  const origin = parseEndpoint(endpoint ?? `https://s3.${region}.amazonaws.com`);
  const isAmazon = /\.amazonaws\.com(\.cn)?$/.test(origin.hostname);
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
    origin,
    path: style === 'virtual' ? '/' : `/${bucket}/`,
    region: region ?? 'us-east-1',
    isAmazon,
  };
}

/** Undefined if the percent-encoding is invalid. */
function decodeFolder(path: string): string | undefined {
  try {
    return decodeURIComponent(path).replace(/^\/+|\/+$/g, '');
  } catch {
    return undefined;
  }
}

/** Fails with `invalid_argument` unless the text is an HTTP or HTTPS URL without a path. */
export function parseEndpoint(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isHttp = url?.protocol === 'http:' || url?.protocol === 'https:';
  if (url === undefined || !isHttp || url.username !== '' || url.pathname !== '/' || url.search !== '') {
    throw new CairnError('invalid_argument', `invalid endpoint ${JSON.stringify(text)}: expected http://HOST:PORT`);
  }
  return url;
}
