// A small S3 client that sends exactly the request that a test describes. `aws4` signs it, independently of the server's code.

import { Agent, request as httpRequest } from 'node:http';
import aws4 from 'aws4';
import type { S3Keys } from '../../../src/api/auth/s3-keys.js';
import { childrenNamed, parseXml, textOf } from '../../../src/lib/object-store/s3/xml.js';

export interface S3Request {
  readonly method?: string;
  readonly query?: Readonly<Record<string, string | undefined>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer;
  /** Makes the body from the signed headers, in place of `body`. */
  readonly frame?: (headers: Readonly<Record<string, string>>) => Buffer;
  /** Runs when the server has asked for a body, which waits for it. */
  readonly beforeBody?: (() => Promise<unknown>) | undefined;
}

export interface S3Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly text: string;
  readonly bytes: Buffer;
  /** S3's code of an error. A response to HEAD has none. */
  readonly code: string | undefined;
}

export interface S3Listing {
  readonly objects: readonly { key: string; size: number; etag: string; time: number }[];
  readonly keys: readonly string[];
  readonly folders: readonly string[];
  readonly isTruncated: boolean;
  /** The text of another element, as it was sent. */
  field(name: string): string | undefined;
}

const encode = (text: string) =>
  encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);

export class S3Client {
  readonly #agent = new Agent({ keepAlive: true });

  /** Without keys, it signs nothing. */
  constructor(
    readonly url: string,
    private readonly keys?: S3Keys,
  ) {}

  /** `target` is `BUCKET/KEY`, not encoded. */
  send(target: string, request: S3Request = {}): Promise<S3Response> {
    const { method = 'GET', body } = request;
    const { path, headers: signed } = this.#signed(target, request, false);
    const beforeBody = body?.length ? request.beforeBody : undefined;
    const headers = beforeBody
      ? { ...signed, expect: '100-continue', 'Content-Length': Buffer.byteLength(body!) }
      : signed;
    return new Promise((resolve, reject) => {
      const sent = httpRequest(this.url, { agent: this.#agent, method, path, headers }, (response) => {
        const pieces: Buffer[] = [];
        response.on('data', (piece: Buffer) => pieces.push(piece)).on('error', reject);
        response.on('end', () => {
          const [status, bytes] = [response.statusCode!, Buffer.concat(pieces)];
          const text = bytes.toString();
          const code = status < 400 ? undefined : /<Code>(.*?)<\/Code>/.exec(text)?.[1];
          resolve({ status, headers: response.headers as S3Response['headers'], text, bytes, code });
        });
      });
      sent.on('error', reject);
      if (beforeBody === undefined) sent.end(request.frame?.(signed) ?? body);
      else sent.once('continue', () => beforeBody().then(() => sent.end(body), reject));
    });
  }

  /** Such as `200` or `404 NoSuchKey`. */
  async outcome(target: string, request?: S3Request): Promise<string> {
    const { status, code } = await this.send(target, request);
    return code === undefined ? `${status}` : `${status} ${code}`;
  }

  presign(target: string, request: S3Request = {}): string {
    return this.url + this.#signed(target, request, true).path;
  }

  /** One page. Throws unless the status is 200. */
  async list(bucket: string, query: S3Request['query'] = {}): Promise<S3Listing> {
    const { status, text } = await this.send(bucket, { query });
    if (status !== 200) throw new Error(`${status}: ${text}`);
    const page = parseXml(text);
    const decode = (name = '') => (textOf(page, 'EncodingType') ? decodeURIComponent(name.replaceAll('+', ' ')) : name);
    const objects = childrenNamed(page, 'Contents').map((entry) => ({
      key: decode(textOf(entry, 'Key')),
      size: Number(textOf(entry, 'Size')),
      etag: textOf(entry, 'ETag')!,
      time: Date.parse(textOf(entry, 'LastModified')!),
    }));
    return {
      objects,
      keys: objects.map(({ key }) => key),
      folders: childrenNamed(page, 'CommonPrefixes').map((entry) => decode(textOf(entry, 'Prefix'))),
      isTruncated: textOf(page, 'IsTruncated') === 'true',
      field: (name) => (/Token$/.test(name) ? textOf(page, name) : textOf(page, name) && decode(textOf(page, name))),
    };
  }

  /** Follows the markers or tokens, as the SDKs do. */
  async *pages(bucket: string, query: S3Request['query'] = {}): AsyncGenerator<S3Listing> {
    for (let next = {}; ;) {
      const page = await this.list(bucket, { ...query, ...next });
      yield page;
      if (!page.isTruncated) return;
      next = query['list-type']
        ? { 'continuation-token': page.field('NextContinuationToken') }
        : { marker: page.field('NextMarker') ?? page.keys.at(-1) };
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  #signed(target: string, { method = 'GET', query = {}, headers = {}, body = '' }: S3Request, signQuery: boolean) {
    const search = Object.entries(query).flatMap(([name, value]) =>
      value === undefined ? [] : `${encode(name)}=${encode(value)}`,
    );
    const path = `/${encode(target).replaceAll('%2F', '/')}${search.length > 0 ? '?' : ''}${search.join('&')}`;
    if (this.keys === undefined) return { path, headers };
    const request = { host: new URL(this.url).host, method, path, headers: { ...headers }, body, signQuery };
    const signed = aws4.sign({ service: 's3', region: 'us-east-1', ...request }, this.keys);
    return { path: signQuery ? signed.path! : path, headers: signed.headers as Record<string, string> };
  }
}
