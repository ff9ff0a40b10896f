// Where a bucket is, from what people write: `s3://BUCKET/FOLDER`, and the settings that other tools read, too.

import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { AwsSettings } from './aws-settings.js';

export interface BucketAddress {
  readonly bucket: string;
  /** What the names of all objects begin with: nothing, or something that ends with `/`. */
  readonly folder: string;
  /** The server that requests go to, and the path before the names of objects. */
  readonly origin: URL;
  readonly path: string;
  readonly region: string;
  /** The server is one of Amazon's. */
  readonly isAmazons: boolean;
}

const parameters = ['endpoint', 'region', 'style'];

/**
 * `s3://BUCKET/FOLDER?endpoint=URL&region=NAME&style=path|virtual`. What is left out comes from the settings; without an endpoint
 * there, the bucket is Amazon's. Other servers find the bucket in the path, unless `style` says that it is part of the host's name.
 */
export function bucketAddress(url: string, { variables, profile }: AwsSettings): BucketAddress {
  const refuse = (reason: string) => new CairnError('invalid_argument', `${JSON.stringify(url)}: ${reason}`);
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed?.protocol !== 's3:') throw refuse('expected s3://BUCKET/FOLDER');
  const bucket = parsed.hostname;
  if (!/^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i.test(bucket) || parsed.host !== bucket || parsed.username !== '') {
    throw refuse('no bucket has this name; keys and endpoints belong elsewhere');
  }
  const folder = decodeFolder(parsed.pathname);
  if (folder === undefined) throw refuse('a percent sign in the name of the folder is written %25');
  if (Buffer.byteLength(folder) > limits.objectFolderBytesMax) throw refuse('the name of the folder is too long');
  const given = parsed.searchParams;
  const unknown = [...given.keys()].find((name) => !parameters.includes(name));
  if (unknown !== undefined) throw refuse(`${unknown} is none of ${parameters.join(', ')}`);

  const endpoint =
    given.get('endpoint') ?? variables.AWS_ENDPOINT_URL_S3 ?? variables.AWS_ENDPOINT_URL ?? profile.get('endpoint_url');
  const region = given.get('region') ?? variables.AWS_REGION ?? variables.AWS_DEFAULT_REGION ?? profile.get('region');
  if (endpoint === undefined && region === undefined) {
    throw refuse(
      'set AWS_ENDPOINT_URL to the address of your object store, or AWS_REGION to the region of an Amazon bucket',
    );
  }
  const origin = parseEndpoint(endpoint ?? `https://s3.${region}.amazonaws.com`);
  const isAmazons = /\.amazonaws\.com(\.cn)?$/.test(origin.hostname);
  const style = given.get('style') ?? (isAmazons && !bucket.includes('.') ? 'virtual' : 'path');
  if (style !== 'path' && style !== 'virtual') throw refuse('style is path or virtual');
  if (style === 'virtual') {
    const host = `${bucket}.${origin.hostname}`;
    // Unless the server has a name, this changes nothing.
    origin.hostname = host;
    if (origin.hostname !== host) throw refuse(`${origin.hostname} is no name, so the bucket cannot be part of it`);
  }
  return {
    bucket,
    folder: folder === '' ? '' : `${folder}/`,
    origin,
    path: style === 'virtual' ? '/' : `/${bucket}/`,
    region: region ?? 'us-east-1',
    isAmazons,
  };
}

/** Undefined if it is no text as URLs have it. */
function decodeFolder(path: string): string | undefined {
  try {
    return decodeURIComponent(path).replace(/^\/+|\/+$/g, '');
  } catch {
    return undefined;
  }
}

/** `invalid_argument` unless it is an address of a server, without a path. */
export function parseEndpoint(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isHttp = url?.protocol === 'http:' || url?.protocol === 'https:';
  if (url === undefined || !isHttp || url.username !== '' || url.pathname !== '/' || url.search !== '') {
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is no endpoint: expected http://HOST:PORT`);
  }
  return url;
}
