// The write calls of S3 on the bucket `files`, and the `aws-chunked` framing with its signatures.

import { createHmac, hash } from 'node:crypto';
import { escapeXml } from '../../../src/base/text/escape-xml.js';
import type { S3Client, S3Request, S3Response } from './s3-client.js';

type Headers = Record<string, string>;

export interface ListedPart {
  readonly number: number;
  readonly etag: string;
  /** Further XML within its element. */
  readonly more?: string;
}

/** The text of the first element with this name. */
export function fieldOf({ text }: Pick<S3Response, 'text'>, name: string): string | undefined {
  return new RegExp(`<${name}>(.*?)</${name}>`, 's').exec(text)?.[1]?.replace(/&quot;|&#34;/g, '"');
}

/** Such as `200` or `404 NoSuchKey`. MinIO may have an error in a response with the status 200. */
export function outcomeOf(response: S3Response): string {
  const code = /^<\?xml[^>]*>\s*<Error>/.test(response.text) ? fieldOf(response, 'Code') : undefined;
  return code === undefined ? `${response.status}` : `${response.status} ${code}`;
}

export class S3Writer {
  constructor(readonly client: Pick<S3Client, 'send'>) {}

  get(key: string, request?: S3Request): Promise<S3Response> {
    return this.client.send(`files/${key}`, request);
  }

  put(key: string, body: string | Buffer, headers: Headers = {}): Promise<S3Response> {
    return this.get(key, { method: 'PUT', body, headers });
  }

  /** `source` is `BUCKET/KEY`, encoded. */
  copy(key: string, source: string, headers: Headers = {}): Promise<S3Response> {
    return this.get(key, { method: 'PUT', headers: { 'x-amz-copy-source': source, ...headers } });
  }

  delete(key: string, headers: Headers = {}): Promise<S3Response> {
    return this.get(key, { method: 'DELETE', headers });
  }

  /** An item is a key, or the XML within its element. */
  deleteMany(items: readonly (string | { readonly xml: string })[], more = ''): Promise<S3Response> {
    const objects = items.map((item) => (typeof item === 'string' ? `<Key>${escapeXml(item)}</Key>` : item.xml));
    const body = `<Delete>${more}${objects.map((object) => `<Object>${object}</Object>`).join('')}</Delete>`;
    const headers = { 'content-md5': hash('md5', body, 'base64') };
    return this.client.send('files', { method: 'POST', query: { delete: '' }, body, headers });
  }

  create(key: string, headers: Headers = {}): Promise<S3Response> {
    return this.get(key, { method: 'POST', query: { uploads: '' }, headers });
  }

  /** Returns the upload's id. Throws if the server refuses it. */
  async begin(key: string, headers?: Headers): Promise<string> {
    const response = await this.create(key, headers);
    if (response.status !== 200) throw new Error(response.text);
    return fieldOf(response, 'UploadId')!;
  }

  part(key: string, uploadId: string, number: number, request: S3Request): Promise<S3Response> {
    return this.get(key, { method: 'PUT', query: { uploadId, partNumber: `${number}` }, ...request });
  }

  /** Uploads or copies a part. Throws if the server refuses it. */
  async add(key: string, uploadId: string, number: number, request: S3Request): Promise<ListedPart> {
    const response = await this.part(key, uploadId, number, request);
    if (outcomeOf(response) !== '200') throw new Error(response.text);
    return { number, etag: fieldOf(response, 'ETag') ?? response.headers.etag! };
  }

  complete(key: string, uploadId: string, parts: readonly ListedPart[], headers: Headers = {}): Promise<S3Response> {
    const listed = parts.map(
      ({ number, etag, more = '' }) => `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag>${more}</Part>`,
    );
    const body = `<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`;
    return this.get(key, { method: 'POST', query: { uploadId }, body, headers });
  }

  abort(key: string, uploadId: string): Promise<S3Response> {
    return this.get(key, { method: 'DELETE', query: { uploadId } });
  }

  /** Uploads all parts at once, and completes the upload. */
  async putInParts(key: string, content: Buffer, partBytes: number, headers?: Headers): Promise<S3Response> {
    const uploadId = await this.begin(key, headers);
    const parts = Array.from({ length: Math.ceil(content.length / partBytes) }, (_, index) =>
      this.add(key, uploadId, index + 1, { body: content.subarray(index * partBytes, (index + 1) * partBytes) }),
    );
    return this.complete(key, uploadId, await Promise.all(parts));
  }
}

export interface Framing {
  readonly chunkBytes: number;
  /** Signs the chunks with this secret. */
  readonly secret?: string;
  readonly trailer?: readonly [name: string, value: string];
  /** Damages the framed body, in which each character is one byte. */
  readonly change?: (body: string) => string;
}

/** A PUT whose body has the `aws-chunked` framing. */
export function chunkedPut(content: Buffer, { chunkBytes, secret, trailer, change }: Framing): S3Request {
  const mode = secret ? `AWS4-HMAC-SHA256-PAYLOAD${trailer ? '-TRAILER' : ''}` : 'UNSIGNED-PAYLOAD-TRAILER';
  const headers = {
    'X-Amz-Content-Sha256': `STREAMING-${mode}`,
    'content-encoding': 'aws-chunked',
    'x-amz-decoded-content-length': `${content.length}`,
    ...(trailer && { 'x-amz-trailer': trailer[0] }),
  };
  const frame = (signed: Readonly<Headers>) => {
    let [, scope = '', previous] = /Credential=[^/]+\/(.*?),.*Signature=(\w+)/.exec(signed.Authorization ?? '') ?? [];
    const hmac = (key: Buffer, text: string) => createHmac('sha256', key).update(text).digest();
    const key = scope.split('/').reduce(hmac, Buffer.from(`AWS4${secret}`));
    const sign = (kind: string, hashes: string) => {
      previous = hmac(
        key,
        [`AWS4-HMAC-SHA256-${kind}`, signed['X-Amz-Date'], scope, previous, hashes].join('\n'),
      ).toString('hex');
      return previous;
    };
    const head = (bytes: Buffer) => {
      const signature = secret
        ? `;chunk-signature=${sign('PAYLOAD', `${hash('sha256', '')}\n${hash('sha256', bytes)}`)}`
        : '';
      return `${bytes.length.toString(16)}${signature}\r\n`;
    };
    let body = '';
    for (let at = 0; at < content.length; at += chunkBytes) {
      const bytes = content.subarray(at, at + chunkBytes);
      body += `${head(bytes)}${bytes.toString('latin1')}\r\n`;
    }
    body += head(Buffer.alloc(0));
    if (trailer) body += `${trailer.join(':')}\r\n`;
    if (trailer && secret)
      body += `x-amz-trailer-signature:${sign('TRAILER', hash('sha256', `${trailer.join(':')}\n`))}\r\n`;
    return Buffer.from((change ?? String)(`${body}\r\n`), 'latin1');
  };
  return { method: 'PUT', headers, frame };
}
