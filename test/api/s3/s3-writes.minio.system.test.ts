// Sends the same random writes to Cairn and to MinIO, and compares each outcome, and the object that it leaves. Where MinIO
// departs from Amazon's documentation, only Cairn gets the request, and the step states the documented refusal.

import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { afterAll, beforeAll, expect } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { childrenNamed, parseXml, textOf } from '../../../src/lib/object-store/s3/xml.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { type Minio, minioProgram, startMinio } from '../../support/bucket/minio.js';
import { S3Client, type S3Response } from '../../support/protocols/s3-client.js';
import { fieldOf, outcomeOf, S3Writer } from '../../support/protocols/s3-writer.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';
import { clientOf } from './odd-names.js';

const directory = suiteDirectory('s3-write-oracle');
const partBytesMin = 5 * mib;
const noise = Buffer.from(seededRandom(1).bytes(7 * mib));
const names = ['a', 'b c+d', 'é/%41', '?versionId=1', '<&>'];
const otherTag = `"${'1'.repeat(32)}"`;
/** MinIO drops `Expires` in a copy. */
const keptHeaders: Readonly<Record<string, readonly string[]>> = {
  'x-amz-meta-a': ['1', 'two words', '"<&>"'],
  'X-Amz-Meta-Mixed_Case': ['Value'],
  'cache-control': ['public, max-age=14400'],
  'content-disposition': ['attachment; filename="a b.csv"'],
  'content-encoding': ['gzip', 'deflate, gzip'],
  'content-language': ['de'],
};

type Headers = Record<string, string>;
/** Cairn is 0, and MinIO 1. Each has its own ETags and ids. */
type Side = 0 | 1;
type Send = (s3: S3Writer, side: Side) => Promise<S3Response>;

interface Upload {
  readonly key: string;
  readonly ids: readonly string[];
  /** The ETags of both sides, by the part's number. */
  readonly parts: Map<number, readonly string[]>;
  isOpen: boolean;
}

class Round {
  readonly #keys: readonly string[];
  readonly #objects = new Map<string, { readonly size: number; readonly etags: readonly string[] }>();
  readonly #uploads: Upload[] = [];
  readonly #log: string[] = [];

  constructor(
    private readonly random: SeededRandom,
    private readonly writers: readonly S3Writer[],
    private readonly seen: Set<string>,
  ) {
    this.#keys = names.map((name) => `seed-${random.seed}/${name}`);
  }

  async run(stepsCount: number): Promise<void> {
    const steps = [this.#put, this.#put, this.#copy, this.#copy, this.#delete, this.#deleteMany];
    steps.push(this.#addPart, this.#addPart, this.#addPart, this.#addPart, this.#complete, this.#complete, this.#abort);
    await this.#put(this.#keys[0]!, partBytesMin + mib);
    for (let step = 0; step < stepsCount; step++)
      await this.random.pick(steps).call(this, this.random.pick(this.#keys));
    const listed = this.writers.map(({ client }) =>
      client.send('files', { query: { prefix: `seed-${this.random.seed}/` } }),
    );
    const [ours, theirs] = (await Promise.all(listed)).map(({ text }) => text.match(/<Size>\d+/g));
    expect(ours, this.#log.join('\n')).toEqual(theirs);
    for (const key of this.#keys) await this.#compare(key);
    for (const upload of this.#uploads) await this.#both((s3, side) => s3.abort(upload.key, upload.ids[side]!));
    await this.#both((s3) => s3.deleteMany(this.#keys));
  }

  #both(send: Send): Promise<S3Response[]> {
    return Promise.all(this.writers.map((s3, side) => send(s3, side as Side)));
  }

  /** Returns both responses if the call has succeeded. */
  async #call(name: string, terms: unknown, send: Send, documented?: string): Promise<S3Response[] | undefined> {
    const responses = documented ? [await send(this.writers[0]!, 0)] : await this.#both(send);
    const [ours, theirs = documented] = responses.map(outcomeOf);
    const title = `${name} ${JSON.stringify(terms)}`;
    this.#log.push(`${title}: ${ours}`);
    expect(ours, `${title}\n${responses.map(({ text }) => text).join('\n')}`).toBe(theirs);
    this.seen.add(`${name} ${ours}`);
    return /^20\d$/.test(ours!) ? responses : undefined;
  }

  /** The object must also have the ETag that its write has returned. */
  async #compare(key: string, written?: S3Response[]): Promise<void> {
    const responses = await this.#both((s3) => s3.get(key));
    const [ours, theirs] = responses.map(({ status, code, bytes, headers }) => {
      const isKept = (name: string) => name in keptHeaders || /^(x-amz-meta-|content-type)/.test(name);
      // Cairn has a default for `Cache-Control`.
      const kept = Object.fromEntries(
        Object.entries(headers).filter(([name, value]) => isKept(name) && value !== 'private, no-cache'),
      );
      return status === 200 ? { size: bytes.length, crc: crc32(bytes), ...kept } : code;
    });
    expect(ours, `${key} after\n${this.#log.slice(-8).join('\n')}`).toEqual(theirs);
    const etags = responses.map(({ headers }) => headers.etag!);
    if (written) expect(fieldOf(written[0]!, 'ETag') ?? written[0]!.headers.etag).toBe(etags[0]);
    if (typeof ours === 'object') this.#objects.set(key, { size: ours.size, etags });
    else this.#objects.delete(key);
  }

  #bytes(size: number): Buffer {
    const start = this.random.below(noise.length - size);
    return noise.subarray(start, start + size);
  }

  /** Each has a type, since the default is Cairn's own. */
  #attributes(): Headers {
    const { random } = this;
    const chosen = Object.entries(keptHeaders).filter(() => random.chance(0.3));
    return {
      'content-type': random.pick(['text/plain', 'application/x-parquet', 'text/csv; charset=utf-8']),
      ...Object.fromEntries(chosen.map(([name, values]) => [name, random.pick(values)])),
    };
  }

  #checksum(body: Buffer, isRight: boolean): Headers {
    const [name, algorithm] = this.random.pick([
      ['content-md5', 'md5'],
      ['x-amz-checksum-sha1', 'sha1'],
      ['x-amz-checksum-sha256', 'sha256'],
    ] as const);
    return { [name]: hash(algorithm, isRight ? body : 'other', 'base64') };
  }

  /** A condition on the target, and the refusal that Amazon documents for it. */
  #condition(key: string, kinds = ['new', 'current', 'unquoted', 'other']) {
    const kind = this.random.chance(0.4) ? this.random.pick(kinds) : 'none';
    const object = this.#objects.get(key);
    const headers = (side: Side): Headers => {
      const tag = kind === 'other' ? otherTag : (object?.etags[side] ?? otherTag);
      if (kind === 'none') return {};
      return kind === 'new' ? { 'if-none-match': '*' } : { 'if-match': kind === 'unquoted' ? tag.slice(1, -1) : tag };
    };
    const isMissing = object === undefined && kind !== 'none' && kind !== 'new';
    const isFailed = object !== undefined && (kind === 'new' || kind === 'other');
    const refusal = isMissing ? '404 NoSuchKey' : isFailed ? '412 PreconditionFailed' : undefined;
    return { kind, headers, isMissing, refusal };
  }

  /** Mostly an existing object. */
  #source(hasCondition: boolean) {
    const { random } = this;
    const key = random.pick(random.chance(0.9) && this.#objects.size > 0 ? [...this.#objects.keys()] : this.#keys);
    const object = this.#objects.get(key);
    const [name, matches] = [random.pick(['match', 'none-match']), random.chance(0.5)];
    const path = `${random.pick(['', '/'])}files/${encodeURIComponent(key).replaceAll('%2F', '/')}`;
    const headers = (side: Side): Headers => ({
      'x-amz-copy-source': path,
      ...(hasCondition && { [`x-amz-copy-source-if-${name}`]: (matches && object?.etags[side]) || otherTag }),
    });
    return { key, size: object?.size, headers };
  }

  async #put(key: string, size = this.random.pick([0, 1, 100, 70_000, 600_000])): Promise<void> {
    const { random } = this;
    const body = this.#bytes(size);
    const isPlain = size > partBytesMin;
    const condition = this.#condition(key, isPlain ? ['new'] : undefined);
    const isDamaged = !isPlain && condition.refusal === undefined && size > 0 && random.chance(0.15);
    const headers = {
      ...this.#attributes(),
      ...((isDamaged || random.chance(0.3)) && this.#checksum(body, !isDamaged)),
    };
    // MinIO has its own code for a wrong `x-amz-checksum-`, and ignores `If-Match` for a missing key.
    const documented =
      isDamaged && !('content-md5' in headers) ? '400 BadDigest' : condition.isMissing ? condition.refusal : undefined;
    const send: Send = (s3, side) => s3.put(key, body, { ...headers, ...condition.headers(side) });
    await this.#compare(key, await this.#call('put', [key, size, condition.kind, headers], send, documented));
  }

  async #copy(key: string): Promise<void> {
    const { random } = this;
    const source = this.#source(random.chance(0.3));
    const directive = random.pick([undefined, 'COPY', 'REPLACE']);
    const headers = { ...this.#attributes(), ...(directive && { 'x-amz-metadata-directive': directive }) };
    // Amazon defines no order among the refusals.
    const isSimple = source.size !== undefined && source.key !== key && Object.keys(source.headers(0)).length === 1;
    const condition = this.#condition(key, isSimple ? undefined : ['none']);
    const send: Send = (s3, side) =>
      s3.get(key, { method: 'PUT', headers: { ...headers, ...source.headers(side), ...condition.headers(side) } });
    // MinIO ignores a condition on the target.
    const written = await this.#call(
      'copy',
      [key, condition.kind, source.headers(0), headers],
      send,
      condition.refusal,
    );
    await this.#compare(key, written);
  }

  async #delete(key: string): Promise<void> {
    const { kind, headers, isMissing, refusal } = this.#condition(key, ['current', 'other']);
    // MinIO ignores the condition.
    await this.#call(
      'delete',
      [key, kind],
      (s3, side) => s3.delete(key, headers(side)),
      isMissing ? undefined : refusal,
    );
    await this.#compare(key);
  }

  async #deleteMany(key: string): Promise<void> {
    const keys = [key, `${key}-absent`];
    const quiet = this.random.pick(['', '<Quiet>true</Quiet>', '<Quiet>false</Quiet>']);
    const responses = await this.#call('delete many', [keys, quiet], (s3) => s3.deleteMany(keys, quiet));
    const [ours, theirs] = responses!.map(({ text }) =>
      childrenNamed(parseXml(text), 'Deleted').map((each) => textOf(each, 'Key')),
    );
    expect(ours).toEqual(theirs);
    await this.#compare(key);
  }

  /** Mostly an open one. Two may have the same key. */
  async #upload(key: string): Promise<Upload> {
    const { random } = this;
    const known = this.#uploads.filter(({ isOpen }) => isOpen || random.chance(0.1));
    if (known.length > 0 && random.chance(0.9)) return random.pick(known);
    const headers = this.#attributes();
    const responses = await this.#call('create', [key, headers], (s3) => s3.create(key, headers));
    this.#uploads.push({
      key,
      ids: responses!.map((each) => fieldOf(each, 'UploadId')!),
      parts: new Map(),
      isOpen: true,
    });
    return this.#uploads.at(-1)!;
  }

  async #addPart(near: string): Promise<void> {
    const { random } = this;
    const { key, ids, parts, isOpen } = await this.#upload(near);
    const number = random.pick([1, 1, 2, 7, 10_000]);
    const size = random.pick(number === 1 ? [partBytesMin, partBytesMin + 70_001, 9] : [0, 1, 300_000, partBytesMin]);
    const isCopy = isOpen && random.chance(0.4);
    const source = this.#source(random.chance(0.15));
    const first = random.below(Math.max(1, (source.size ?? 0) - size));
    const last = Math.min(first + Math.max(size, 1), source.size ?? 0) - 1;
    const isSimple = last >= 0 && Object.keys(source.headers(0)).length === 1;
    const wrongRanges = ['0-2', 'bytes=0', 'bytes=0-x', 'bytes=0-2,3-5', 'bytes=2-1', `bytes=0-${source.size}`];
    const range =
      isSimple && random.chance(0.15)
        ? random.pick(wrongRanges)
        : last >= 0 && random.chance(0.7) && `bytes=${first}-${last}`;
    const body = this.#bytes(isOpen ? size : 1);
    const send: Send = (s3, side) => {
      const headers = { ...source.headers(side), ...(range && { 'x-amz-copy-source-range': range }) };
      return s3.part(key, ids[side]!, number, isCopy ? { headers } : { body });
    };
    const terms = [key, number, isCopy ? [source.headers(0), source.size, range] : size];
    const responses = await this.#call(isCopy ? 'copy part' : 'part', terms, send);
    if (responses)
      parts.set(
        number,
        responses.map((each) => fieldOf(each, 'ETag') ?? each.headers.etag!),
      );
  }

  async #complete(near: string): Promise<void> {
    const { random } = this;
    const upload = await this.#upload(near);
    const { key, ids, parts, isOpen } = upload;
    if (parts.size === 0) return this.#addPart(near);
    const all = [...parts.keys()].sort((a, b) => a - b);
    const chosen = all.filter((number) => number === all.at(-1) || random.chance(0.8));
    const fault = random.chance(0.25) ? random.pick(['order', 'tag', 'number']) : undefined;
    // Only Cairn repeats the result of a completion, so a closed upload gets another list.
    const isUnknown = fault === 'number' || !isOpen;
    const numbers = isUnknown
      ? [3]
      : fault === 'order'
        ? chosen.toReversed()
        : fault === 'tag'
          ? chosen.slice(-1)
          : chosen;
    const hasQuotes = random.chance(0.5);
    const condition = this.#condition(
      key,
      isOpen && fault === undefined && numbers.length === 1 ? undefined : ['none'],
    );
    const send: Send = (s3, side) => {
      const listed = numbers.map((number) => {
        const etag = (fault !== 'tag' && parts.get(number)?.[side]) || otherTag;
        return { number, etag: hasQuotes ? etag : etag.slice(1, -1) };
      });
      return s3.complete(key, ids[side]!, listed, condition.headers(side));
    };
    const documented = condition.isMissing ? condition.refusal : undefined;
    const written = await this.#call('complete', [key, numbers, fault, condition.kind], send, documented);
    if (written) upload.isOpen = false;
    await this.#compare(key, written);
  }

  async #abort(near: string): Promise<void> {
    if (this.random.chance(0.5)) return;
    const upload = await this.#upload(near);
    const { key, ids, isOpen } = upload;
    // MinIO accepts the abort of an upload that it does not have.
    await this.#call('abort', key, (s3, side) => s3.abort(key, ids[side]!), isOpen ? undefined : '404 NoSuchUpload');
    upload.isOpen = false;
  }
}

describeWith('beside MinIO', 'MinIO', minioProgram, (program) => {
  let minio: Minio;
  let teams: Teams;
  let cairn: S3Client;
  let writers: S3Writer[];
  const seen = new Set<string>();

  beforeAll(async () => {
    [minio, teams] = await Promise.all([startMinio(program), startTeams(directory, { s3Writes: true })]);
    const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = minio.variables;
    // MinIO closes its connection after some refusals, without announcing it.
    const send: S3Client['send'] = (...request) => {
      const client = new S3Client(minio.url, { accessKeyId, secretAccessKey });
      return client.send(...request).finally(() => client.close());
    };
    cairn = clientOf(teams, teams.root);
    writers = [new S3Writer(cairn), new S3Writer({ send })];
    await send('files', { method: 'PUT' });
  });
  afterAll(async () => {
    cairn.close();
    await Promise.all([minio.stop(), teams.close()]);
  });

  itRandom(
    'gives the same outcomes, and leaves the same objects',
    roundsFor({ usual: 2, all: 40 }),
    (random) => new Round(random, writers, seen).run(40),
    () => {
      const calls = ['put', 'copy', 'part', 'copy part', 'complete', 'delete many'];
      expect([...seen]).toEqual(expect.arrayContaining(calls.map((call) => `${call} 200`)));
    },
  );
});
