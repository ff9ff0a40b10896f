// Runs the client against a scripted server with the typical faults of object stores.

import { createHash } from 'node:crypto';
import { inspect } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import { type Clock, formatTime, sleep, systemClock } from '../../../../src/base/clock.js';
import { errorCode } from '../../../../src/base/errors.js';
import type { EngineRequest } from '../../../../src/base/monitoring/engine-request.js';
import { systemRandom } from '../../../../src/base/random.js';
import type { ObjectStore } from '../../../../src/lib/object-store/object-store.js';
import { type AccessKeys, RenewedKeys } from '../../../../src/lib/object-store/s3/access-keys.js';
import { bucketAddress } from '../../../../src/lib/object-store/s3/bucket-address.js';
import { S3ObjectStore } from '../../../../src/lib/object-store/s3/s3-object-store.js';
import {
  type Script,
  type ScriptedResponse,
  type ScriptedServer,
  startScriptedServer,
} from '../../../support/servers/scripted-server.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const mib = 1024 * 1024;
const keys: AccessKeys = { accessKeyId: 'AKID', secretAccessKey: 'very-secret' };
/** Backoff runs a hundred times faster. The deadline of a whole call is unchanged. */
const hasty: Clock = {
  ...systemClock,
  after: (milliseconds, call) => systemClock.after(milliseconds < 10_000 ? milliseconds / 100 : milliseconds, call),
};

const stored: ScriptedResponse = { headers: { etag: '"1"' } };
const failure = (code: string, extra = ''): string =>
  `<?xml version="1.0"?>\n<Error><Code>${code}</Code><Message>It &lt;is&gt; so</Message>${extra}</Error>`;
const refused = (status: number, code: string, extra?: string): ScriptedResponse => ({
  status,
  body: failure(code, extra),
});

const opened: { server: ScriptedServer; store: ObjectStore }[] = [];
afterEach(async () => {
  for (const { server, store } of opened.splice(0)) {
    await store.close();
    await server.close();
  }
});

interface Options {
  readonly clock?: Clock;
  readonly find?: () => Promise<AccessKeys>;
  readonly url?: string;
}

async function open(
  script: Script,
  { clock = hasty, find = async () => keys, url = 's3://photos/in/it' }: Options = {},
) {
  const server = await startScriptedServer(script);
  const variables = { AWS_ENDPOINT_URL: server.url, AWS_REGION: 'here' };
  const address = bucketAddress(url, { variables, profile: {}, services: {} });
  const network = { proxyFor: () => undefined };
  const observed: EngineRequest[] = [];
  const store = new S3ObjectStore({
    onEngineRequest: (request) => observed.push(request),
    address,
    network,
    keys: new RenewedKeys(find, clock),
    clock,
    random: systemRandom,
  });
  opened.push({ server, store });
  return { server, store, observed };
}

/** Returns the responses in order, then repeats the last. */
const inTurn =
  (...responses: ReturnType<Script>[]): Script =>
  (_, index) =>
    responses[Math.min(index, responses.length - 1)]!;

const failed = (call: Promise<unknown>): Promise<Error> =>
  call.then(
    () => new Error('no error'),
    (error) => error,
  );

describe('retries after', () => {
  it.each<[string, ReturnType<Script>]>([
    ['the server wants less', refused(503, 'SlowDown')],
    ['the server fails', { status: 500, body: 'oops' }],
    ['a proxy has no server', { status: 502, body: '<html><body>Bad gateway</html>' }],
    ['the connection ends', 'cut'],
    ['the server took too long to read', refused(400, 'RequestTimeout')],
    ['bytes have changed on the way', refused(400, 'XAmzContentSHA256Mismatch')],
    ['an error looks like a success', { body: failure('InternalError') }],
    ['a success names nothing that was stored', {}],
  ])('%s', async (_, trouble) => {
    const { server, store } = await open(inTurn(trouble, trouble, stored));
    await store.put('a/b', [Buffer.from('hel'), Buffer.from('lo')]);
    const want = { method: 'PUT', path: '/photos/in/it/a/b' };
    expect(server.requests).toEqual([want, want, want].map((request) => expect.objectContaining(request)));
    expect(server.requests.map(({ body }) => body.toString())).toEqual(['hello', 'hello', 'hello']);
  });

  it.each<[string, ScriptedResponse]>([
    ['was cut', { status: 206, headers: { 'content-range': 'bytes 2-5/9' }, body: 'cdef', cutAt: 2 }],
    ['has other bytes', { status: 206, headers: { 'content-range': 'bytes 3-6/9' }, body: 'defg' }],
    ['has too few bytes', { status: 206, headers: { 'content-range': 'bytes 2-4/9' }, body: 'cde' }],
    ['does not say which bytes', { status: 206, body: 'cdef' }],
  ])('a response %s', async (_, trouble) => {
    const right = { status: 206, headers: { 'content-range': 'bytes 2-5/9' }, body: 'cdef' };
    const { server, store } = await open(inTurn(trouble, right));
    expect(await store.get('a', { start: 2, end: 6 })).toEqual(new Uint8Array(Buffer.from('cdef')));
    expect(server.requests.map(({ headers }) => headers.range)).toEqual(['bytes=2-5', 'bytes=2-5']);
  });

  it('an idle timeout', async () => {
    const { server, store } = await open(inTurn('silence', stored));
    await store.put('a', []);
    expect(server.requests.length).toBe(2);
  });

  it('failures until the deadline, then reports the cause and the endpoint', async () => {
    const clock: Clock = { ...hasty, monotonic: () => 7000 * server.requests.length };
    const { server, store } = await open(inTurn(refused(503, 'SlowDown')), { clock });
    const error = await failed(store.put('a', []));
    expect(errorCode(error)).toBe('unavailable');
    for (const part of ['photos', server.url, 'PUT a', '503 SlowDown: It <is> so'])
      expect(error.message).toContain(part);
  });

  it('failures for longer if the body is large', async () => {
    let now = 0;
    const cutLate: Script = (_, index) => {
      now += 25_000;
      return index % 3 < 2 ? 'cut' : stored;
    };
    const { server, store } = await open(cutLate, { clock: { ...hasty, monotonic: () => now } });
    await store.put('long', [new Uint8Array(8 * mib)]);
    expect(server.requests.length).toBe(3);
    expect(errorCode(await failed(store.put('short', [new Uint8Array(1)])))).toBe('unavailable');
  });

  it('the delay that the server requests', async () => {
    const pauses: number[] = [];
    const after: Clock['after'] = (milliseconds, call) => {
      pauses.push(milliseconds);
      return hasty.after(milliseconds, call);
    };
    const trouble = { ...refused(503, 'SlowDown'), headers: { 'retry-after': '7' } };
    const { store } = await open(inTurn(trouble, stored), { clock: { ...hasty, after } });
    await store.put('a', []);
    expect(pauses).toContain(7000);
  });
});

describe('a permanent error', () => {
  it('fails immediately, naming the bucket and its endpoint but no secrets', async () => {
    const extra = '<StringToSign>AWS4 very-secret</StringToSign>';
    const { server, store } = await open(inTurn(refused(403, 'SignatureDoesNotMatch', extra)));
    const error = await failed(store.put('a', []));
    expect(errorCode(error)).toBe('storage');
    for (const part of ['photos', server.url, 'SignatureDoesNotMatch']) expect(error.message).toContain(part);
    expect(inspect([error, store], { depth: 10, showHidden: true })).not.toContain('very-secret');
    expect(server.requests.length).toBe(1);
  });

  it('about the region names the right one', async () => {
    const responses: ScriptedResponse[] = [
      { ...refused(301, 'PermanentRedirect'), headers: { 'x-amz-bucket-region': 'over-there' } },
      refused(400, 'AuthorizationHeaderMalformed', '<Region>over-there</Region>'),
    ];
    for (const response of responses) {
      const { store } = await open(inTurn(response));
      expect((await failed(store.get('a'))).message).toContain('in the region over-there, not in here');
    }
  });

  it('does not mean a missing object unless its code says so', async () => {
    const responses = [refused(404, 'NoSuchBucket'), { status: 404, body: '<html>Not found</html>' }, { status: 404 }];
    for (const response of responses) {
      const { store } = await open(inTurn(response));
      expect(errorCode(await failed(store.get('a')))).toBe('storage');
    }
    const { store } = await open(inTurn(refused(404, 'NoSuchKey')));
    expect(await store.get('a')).toBeUndefined();
  });

  it('caused by clock skew is retried with the server’s time', async () => {
    const theirs = systemClock.now() + 3_600_000;
    const { server, store } = await open((_, index) =>
      index > 0
        ? stored
        : { ...refused(403, 'RequestTimeTooSkewed'), headers: { date: new Date(theirs).toUTCString() } },
    );
    await store.put('a', []);
    await store.put('b', []);
    const hours = server.requests.map(({ headers }) => {
      const [, day, hour] = /^(\d{8})T(\d{2})/.exec(String(headers['x-amz-date']))!;
      return day! + hour!;
    });
    const hourOf = (time: number) => formatTime(time).replace(/[-T]/g, '').slice(0, 10);
    expect(hours).toEqual([hourOf(systemClock.now()), hourOf(theirs), hourOf(theirs)]);
  });

  it('caused by expired credentials is retried with new ones', async () => {
    let searches = 0;
    const find = async () => ({ ...keys, accessKeyId: `AKID${searches++}` });
    const { server, store } = await open(inTurn(refused(400, 'ExpiredToken'), stored), { find });
    await store.put('a', []);
    expect(server.requests.map(({ headers }) => /Credential=(\w+)/.exec(headers.authorization!)?.[1])).toEqual([
      'AKID0',
      'AKID1',
    ]);
    const old = await open(inTurn(refused(400, 'ExpiredToken')));
    expect(errorCode(await failed(old.store.put('a', [])))).toBe('storage');
  });

  it('with status 403 is retried once with new credentials', async () => {
    let searches = 0;
    const find = async () => ({ ...keys, sessionToken: `${searches++}` });
    const clock = { ...hasty, monotonic: () => 2000 * searches };
    const { server, store } = await open(inTurn(refused(403, 'AccessDenied')), { find, clock });
    expect(errorCode(await failed(store.put('a', [])))).toBe('storage');
    expect(server.requests.map(({ headers }) => headers['x-amz-security-token'])).toEqual(['0', '1']);
  });
});

it.each([
  ['', 'XUFAKrxLKna5cZ2REBfFkg==', undefined],
  ['checksum=crc32', undefined, 'NhCmhg=='],
  ['checksum=none', undefined, undefined],
])('sends the checksum that "%s" selects', async (query, ...want) => {
  const { server, store } = await open(inTurn(stored), { url: `s3://photos?${query}` });
  await store.put('a', [Buffer.from('hel'), Buffer.from('lo')]);
  const { headers } = server.requests[0]!;
  expect([headers['content-md5'], headers['x-amz-checksum-crc32']]).toEqual(want);
});

describe('calls end', () => {
  it('when the caller cancels, and when the client is closed', async () => {
    const { server, store } = await open(() => 'silence');
    const leaving = new AbortController();
    const left = failed(store.get('a', undefined, { signal: leaving.signal }));
    const closed = failed(store.put('b', []));
    await expect.poll(() => server.requests.length).toBe(2);
    leaving.abort();
    expect(errorCode(await left)).toBe('canceled');
    await store.close();
    expect(errorCode(await closed)).toBe('unavailable');
  });
});

describe('large objects', () => {
  const sizeBytes = 17 * mib;
  async function* read(start: number, end: number) {
    for (let at = start; at < end; at += mib) yield new Uint8Array(Math.min(mib, end - at)).fill(at / mib);
  }
  const begun = { body: '<InitiateMultipartUploadResult><UploadId>u&amp;1</UploadId></InitiateMultipartUploadResult>' };
  const completed = { body: '\n  \n<CompleteMultipartUploadResult><ETag>"9"</ETag></CompleteMultipartUploadResult>' };

  it('are sent in parts, each with retries, and completed with their ETags', async () => {
    const failures = new Set(['2', 'complete']);
    const { server, store } = await open(({ method, query }) => {
      const part = query.get('partNumber');
      if (query.has('uploads')) return begun;
      if (failures.delete(part ?? 'complete')) return { body: failure('InternalError') };
      return method === 'PUT' ? { headers: { etag: `"${part}"` } } : completed;
    });
    await store.putLarge('a', sizeBytes, read);
    const parts = server.requests.filter(({ method }) => method === 'PUT');
    expect(parts.map(({ query }) => query.get('partNumber')).sort()).toEqual(['1', '2', '2']);
    const last = parts.find(({ query }) => query.get('partNumber') === '2')!;
    expect([last.query.get('uploadId'), last.body.length, last.body[0]]).toEqual(['u&1', mib, 16]);
    expect(server.requests.at(-1)!.body.toString()).toContain(
      '<Part><PartNumber>2</PartNumber><ETag>&#34;2&#34;</ETag></Part></CompleteMultipartUpload>',
    );
  });

  it('have a checksum on each upload, and their encryption and storage class only where they are created', async () => {
    const { server, store } = await open(
      ({ method, query }) => (method === 'PUT' ? stored : query.has('uploads') ? begun : completed),
      { url: 's3://photos?kms-key=alias/mine&storage-class=STANDARD_IA' },
    );
    await store.putLarge('a', sizeBytes, read);
    await store.putLarge('b', 2 * mib, read);
    const names = ['server-side-encryption', 'server-side-encryption-aws-kms-key-id', 'storage-class'];
    for (const { method, query, headers, body } of server.requests) {
      const want = query.has('uploadId') ? [] : ['aws:kms', 'alias/mine', 'STANDARD_IA'];
      expect(names.flatMap((name) => headers[`x-amz-${name}`] ?? [])).toEqual(want);
      if (method === 'PUT') expect(headers['content-md5']).toBe(createHash('md5').update(body).digest('base64'));
    }
  });

  it('may take hours while bytes are sent, and while the server sends spaces', async () => {
    const clock = new ManualClock();
    const passHour = () => clock.advance(3_600_000);
    const { store } = await open(
      ({ method, query }) => {
        if (query.has('uploads')) return begun;
        return method === 'PUT' ? stored : { ...completed, busyUntil: sleep(systemClock, 200).then(passHour) };
      },
      {
        clock: {
          ...hasty,
          monotonic: clock.monotonic,
          after: (time, call) => (time < 10_000 ? hasty : clock).after(time, call),
        },
      },
    );
    await store.putLarge('a', sizeBytes, async function* (start, end) {
      for await (const piece of read(start, end)) {
        passHour();
        yield piece;
      }
    });
  });

  it('succeed if only the response was lost', async () => {
    let completions = 0;
    const { store } = await open(({ method, query }) => {
      if (query.has('uploads')) return begun;
      if (method === 'PUT') return stored;
      if (method === 'HEAD') return { headers: { 'content-length': String(sizeBytes) } };
      return completions++ === 0 ? 'cut' : refused(404, 'NoSuchUpload');
    });
    await store.putLarge('a', sizeBytes, read);
  });

  it('abort their upload when a part is refused', async () => {
    const { server, store } = await open(({ method, query }) => {
      if (query.has('uploads')) return begun;
      if (method === 'DELETE') return { status: 204 };
      return query.get('partNumber') === '2' ? refused(403, 'AccessDenied') : stored;
    });
    expect(errorCode(await failed(store.putLarge('a', sizeBytes, read)))).toBe('storage');
    await expect.poll(() => server.requests.at(-1)!.method).toBe('DELETE');
    expect(server.requests.at(-1)!.query.get('uploadId')).toBe('u&1');
  });

  it('that were abandoned are found page by page', async () => {
    const upload = (key: string) => `<Upload><Key>${key}</Key><UploadId>of ${key}</UploadId></Upload>`;
    const { server, store } = await open(({ method, query }) => {
      if (method === 'DELETE') return { status: 204 };
      const markers = '<NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>u</NextUploadIdMarker>';
      const body = query.has('key-marker')
        ? upload('in/it/large/s/2') + upload('in/it/large/s/3') + upload('in/it/larger')
        : `<IsTruncated>true</IsTruncated>${markers}${upload('in/it/large/s/1')}`;
      return { body: `<ListMultipartUploadsResult>${body}</ListMultipartUploadsResult>` };
    });
    await store.deleteUnfinished('large/s/', async (name) => name !== 'large/s/3');
    const deleted = server.requests.filter(({ method }) => method === 'DELETE');
    expect(deleted.map(({ path, query }) => [path, query.get('uploadId')])).toEqual([
      ['/photos/in/it/large/s/1', 'of in/it/large/s/1'],
      ['/photos/in/it/large/s/2', 'of in/it/large/s/2'],
    ]);
  });
});

it('lists all pages, with or without URL-encoded names', async () => {
  const { server, store } = await open(({ query }) => {
    const entry = (key: string) => `<Contents><Key>in/it/${key}</Key><Size>5</Size></Contents>`;
    const body = query.has('continuation-token')
      ? `<EncodingType>url</EncodingType>${entry('l%2Bc')}`
      : `<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=</NextContinuationToken>${entry('l&amp;a')}${entry('l/')}`;
    return { body: `<ListBucketResult>${body}</ListBucketResult>` };
  });
  const names: string[] = [];
  for await (const { name, sizeBytes } of store.list('l')) names.push(`${name} ${sizeBytes}`);
  expect(names).toEqual(['l&a 5', 'l+c 5']);
  expect(server.requests.map(({ query }) => query.get('continuation-token'))).toEqual([null, 'a+/=']);
});

it.each([
  { what: "a proxy's page", body: '<html><body>Try again later</body></html>' },
  { what: 'an error with the status 200', body: failure('InternalError') },
  { what: 'a page that is cut off', body: '<ListBucketResult><Contents><Key>in/it/a</Key><Size>5</Size></Contents>' },
  {
    what: 'a truncated page without a token',
    body: '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>',
  },
])('does not end a listing at $what', async ({ body }) => {
  const pages = [
    // Neither a page without keys nor one without `IsTruncated` is the last.
    '<ListBucketResult><NextContinuationToken>1</NextContinuationToken></ListBucketResult>',
    body,
    '<ListBucketResult><Contents><Key>in/it/a</Key><Size>5</Size></Contents></ListBucketResult>',
  ];
  const { store } = await open(() => ({ body: pages.shift()! }));
  const names: string[] = [];
  for await (const { name } of store.list('')) names.push(name);
  expect(names).toEqual(['a']);
});

describe('deletes', () => {
  it('again the objects that the server failed to delete', async () => {
    const batch = { body: '<DeleteResult><Error><Key>b</Key><Code>InternalError</Code></Error></DeleteResult>' };
    const { server, store } = await open(inTurn(batch, { body: batch.body.replace('InternalError', 'NoSuchKey') }));
    await store.delete(['a', 'b']);
    expect(server.requests.map(({ body }) => body.toString().match(/in\/it\/./g))).toEqual(
      [1, 2].map(() => ['in/it/a', 'in/it/b']),
    );
  });

  it('only once if the server denies the deletion of a key', async () => {
    const errors = ['InternalError', 'AccessDenied'].map((code) => `<Error><Key>b</Key><Code>${code}</Code></Error>`);
    const { server, store } = await open(
      inTurn({ body: `<DeleteResult>${errors.join('')}</DeleteResult>` }, { body: '<DeleteResult/>' }),
    );
    await expect(store.delete(['a', 'b'])).rejects.toMatchObject({ code: 'storage', reason: 'bucket_refused' });
    expect(server.requests).toHaveLength(1);
  });

  it.each([400, 501])('one by one if the server refuses a batch with %i', async (status) => {
    const { server, store } = await open(({ method }) =>
      method === 'POST' ? refused(status, 'NotImplemented') : { status: 204 },
    );
    await store.delete(['a', 'b']);
    await store.delete(['c', 'd']);
    expect(server.requests.map(({ method, path }) => method + path.slice(-1)).sort()).toEqual([
      'DELETEa',
      'DELETEb',
      'DELETEc',
      'DELETEd',
      'POST/',
    ]);
  });
});

it('reports each attempt for the metrics', async () => {
  const { store, observed } = await open(
    inTurn(
      refused(503, 'SlowDown'),
      refused(500, 'InternalError'),
      stored,
      { body: 'abcd' },
      refused(404, 'NoSuchKey'),
    ),
  );
  await store.put('a', [new Uint8Array(3)]);
  await store.get('a');
  await store.get('b');
  expect(observed).toMatchObject([
    ...['throttled', 'error', 'ok'].map((outcome) => ({ operation: 'put', outcome, bytesOut: 3 })),
    { operation: 'get', outcome: 'ok', bytesIn: 4 },
    { operation: 'get', outcome: 'ok' },
  ]);
});
