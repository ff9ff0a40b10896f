// A server with a heap of 256 MiB refuses what exceeds a limit of S3's writes, and goes on.

import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { concurrently } from '../../../src/base/async/concurrently.js';
import { mib } from '../../../src/base/units.js';
import { accountUploadsCountMax } from '../../../src/names/file/session/upload-counts.js';
import { freePorts } from '../../support/network/free-ports.js';
import { type CairnServerProcess, startCairnServer } from '../../support/processes/cairn-process.js';
import { S3Client } from '../../support/protocols/s3-client.js';
import { chunkedPut, fieldOf, outcomeOf, S3Writer } from '../../support/protocols/s3-writer.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('s3-limits');
let server: CairnServerProcess;
let client: S3Client;
let s3: S3Writer;

beforeAll(async () => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const listen = ['--listen', '127.0.0.1:0', '--listen', `s3=${address}`];
  server = await startCairnServer(
    ['--data', join(directory, 'data'), '--durability', 'memory', '--s3-writes', ...listen],
    {
      ownProcess: true,
      env: { NODE_OPTIONS: '--max-old-space-size=256' },
    },
  );
  client = new S3Client(`http://${address}`, { accessKeyId: 'any', secretAccessKey: 'any' });
  s3 = new S3Writer(client);
});
afterEach(async () => expect(outcomeOf(await s3.put('alive', 'yes'))).toBe('200'));
afterAll(() => server.stop().finally(() => client.close()));

it('refuses a document with a million elements', async () => {
  expect(outcomeOf(await s3.deleteMany(['a'], '<a/>'.repeat(1_000_000)))).toBe('400 MalformedXML');
});

it('refuses a body in chunks of one byte, and takes one in short lines', async () => {
  const put = async (chunkBytes: number) =>
    outcomeOf(await s3.get('chunked', chunkedPut(Buffer.alloc(mib / 4), { chunkBytes, secret: 'any' })));
  expect([await put(1), outcomeOf(await s3.get('chunked')), await put(128)]).toEqual([
    '400 InvalidChunkSizeError',
    '404 NoSuchKey',
    '200',
  ]);
});

it('refuses an unfinished upload beyond the limit, and lists the others', async () => {
  const keys = Array.from({ length: accountUploadsCountMax }, (_, index) => `${'long/'.repeat(200)}${index}`);
  const [first] = await concurrently(keys, 32, undefined, (key) => s3.begin(key));
  expect((await s3.create('one more')).text).toContain(`at most ${accountUploadsCountMax} unfinished uploads`);
  expect(fieldOf(await client.send('files', { query: { uploads: '' } }), 'UploadId')).toBe(first);
  await s3.abort(keys[0]!, first!);
  expect(outcomeOf(await s3.create('one more'))).toBe('200');
});
