// An `ObjectStore` on S3 or a compatible server. By default it uses only features that all of them have: no conditional
// writes or versioning, and `Content-MD5` as the checksum.

import { concurrently } from '../../../base/async/concurrently.js';
import { assert } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ByteRange } from '../../../base/range.js';
import { escapeXml } from '../../../base/text/escape-xml.js';
import type {
  GetOptions,
  ObjectCallOptions,
  ObjectStore,
  PutLargeOptions,
  ReadPart,
  StoredObject,
} from '../object-store.js';
import { FailedAttempt } from './attempts.js';
import type { ReadableBody, S3Response } from './exchange.js';
import { deleteUploads, putInParts } from './multipart.js';
import { isRefusal, RefusedCall } from './refusal.js';
import { bytesOfRange, readXml, requireAllDeleted, requireEtag, requireText } from './responses.js';
import { S3Calls, type S3Deps } from './s3-calls.js';
import type { UploadOptions } from './upload-options.js';
import { childrenNamed, textOf } from './xml.js';

/** Single deletes in flight, on a server without batch deletes. */
const objectDeletesConcurrencyMax = 16;

export class S3ObjectStore implements ObjectStore {
  readonly #calls: S3Calls;
  /** The prefix of all object names. */
  readonly #folder: string;
  readonly #uploads: UploadOptions;
  /** Set if the server does not support batch deletes. */
  #deletesSingly = false;

  constructor(deps: S3Deps) {
    this.#calls = new S3Calls(deps);
    this.#folder = deps.address.folder;
    this.#uploads = deps.address.uploads;
  }

  async put(name: string, pieces: readonly Uint8Array[], { signal }: ObjectCallOptions = {}): Promise<void> {
    await this.#calls.call({ method: 'PUT', name, body: pieces, ...this.#uploads }, requireEtag, signal);
  }

  async putLarge(
    name: string,
    sizeBytes: number,
    read: ReadPart,
    { signal, path }: PutLargeOptions = {},
  ): Promise<void> {
    const bodyOf = (start: number, end: number): ReadableBody => ({
      sizeBytes: end - start,
      read: () => read(start, end),
      file: path === undefined ? undefined : { path, start, end },
    });
    if (sizeBytes > bucketLimits.objectPartBytes)
      return putInParts(this.#calls, { name, sizeBytes, bodyOf, ...this.#uploads }, signal);
    const body = bodyOf(0, sizeBytes);
    await this.#calls.call({ method: 'PUT', name, body, isPart: true, ...this.#uploads }, requireEtag, signal);
  }

  async get(name: string, range?: ByteRange, { signal, into }: GetOptions = {}): Promise<Uint8Array | undefined> {
    assert(range === undefined || range.start < range.end, 'a range is not empty');
    const headers = range && { range: `bytes=${range.start}-${range.end - 1}` };
    try {
      const accept = (response: S3Response) => (range ? bytesOfRange(response, range) : response.body);
      return await this.#calls.call({ method: 'GET', name, headers, into }, accept, signal);
    } catch (error) {
      if (isRefusal(error, 'NoSuchKey')) return undefined;
      if (error instanceof RefusedCall && error.refusal.status === 416) return new Uint8Array(0);
      throw error;
    }
  }

  async *list(prefix: string): AsyncGenerator<StoredObject> {
    const whole = this.#folder + prefix;
    const query: Record<string, string> = { 'list-type': '2', 'encoding-type': 'url', prefix: whole };
    for (;;) {
      const { objects, next } = await this.#calls.call({ method: 'GET', query }, readPage);
      for (const { name, sizeBytes } of objects) yield { name: name.slice(this.#folder.length), sizeBytes };
      if (next === undefined) return;
      query['continuation-token'] = next;
    }
  }

  async delete(names: readonly string[]): Promise<void> {
    for (let start = 0; start < names.length; start += bucketLimits.objectDeleteBatchCountMax) {
      const batch = names.slice(start, start + bucketLimits.objectDeleteBatchCountMax);
      if (batch.length > 1 && !this.#deletesSingly) await this.#deleteTogether(batch);
      else await this.#deleteEach(batch);
    }
  }

  async #deleteEach(names: readonly string[]): Promise<void> {
    await concurrently(names, objectDeletesConcurrencyMax, undefined, (name) => this.#deleteOne(name));
  }

  async #deleteOne(name: string): Promise<void> {
    try {
      await this.#calls.call({ method: 'DELETE', name }, () => {});
    } catch (error) {
      if (!isRefusal(error, 'NoSuchKey')) throw error;
    }
  }

  async #deleteTogether(names: readonly string[]): Promise<void> {
    const keys = names.map((name) => `<Object><Key>${escapeXml(this.#folder + name)}</Key></Object>`);
    const body = Buffer.from(`<Delete><Quiet>true</Quiet>${keys.join('')}</Delete>`);
    const headers = { 'content-type': 'application/xml' };
    // S3 requires a checksum on this request.
    const checksum = this.#uploads.checksum === 'crc32' ? 'crc32' : 'md5';
    try {
      const request = { method: 'POST', query: { delete: '' }, headers, checksum, body: [body] } as const;
      await this.#calls.call(request, requireAllDeleted);
    } catch (error) {
      // Servers without batch deletes differ in their status and error code, so the single deletes decide.
      if (!(error instanceof RefusedCall && [400, 405, 501].includes(error.refusal.status))) throw error;
      await this.#deleteEach(names);
      this.#deletesSingly = true;
    }
  }

  deleteUnfinished(prefix: string, isAbandoned: (name: string) => Promise<boolean>): Promise<void> {
    return deleteUploads(this.#calls, this.#folder, prefix, isAbandoned);
  }

  async close(): Promise<void> {
    this.#calls.close();
  }
}

interface ListedPage {
  readonly objects: readonly StoredObject[];
  /** The continuation token; undefined after the last page. */
  readonly next: string | undefined;
}

function readPage(response: S3Response): ListedPage {
  const page = readXml(response);
  // A proxy's own page, or an error with the status 200, must not pass for the end of the listing.
  if (!page.name.startsWith('List')) throw new FailedAttempt('the response is not a listing');
  const isTruncated = textOf(page, 'IsTruncated') ?? `${Boolean(textOf(page, 'NextContinuationToken'))}`;
  const decode = textOf(page, 'EncodingType') === 'url' ? decodeURIComponent : (text: string) => text;
  const objects = childrenNamed(page, 'Contents').map((entry) => ({
    name: decode(requireText(entry, 'Key')),
    sizeBytes: Number(requireText(entry, 'Size')),
  }));
  return {
    // Skip the placeholder objects of manually created folders.
    objects: objects.filter(({ name }) => !name.endsWith('/')),
    next: isTruncated.toLowerCase() === 'false' ? undefined : requireText(page, 'NextContinuationToken'),
  };
}
