// Each command runs in its own process, so that nothing else keeps the event loop alive.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { type Script, startScriptedServer } from '../../support/servers/scripted-server.js';
import { withDirectory } from '../../support/stores/local-store.js';

it('fails with a message when the event loop runs empty', () =>
  withDirectory(async (directory) => {
    const preload = join(directory, 'endless-input.cjs');
    const input = "new (require('node:stream').Readable)({ read() {} })";
    await writeFile(preload, `Object.defineProperty(process, 'stdin', { value: ${input} });`);
    const ended = await runCairn(['missing'], { ownProcess: true, env: { NODE_OPTIONS: `--require ${preload}` } });
    expect(ended).toMatchObject({ code: exitCodes.failed, stderr: expect.stringContaining('did not finish') });
  }));

/** The subset of S3 that a server with small blobs needs. */
function bucketOf(objects: Map<string, Buffer>): Script {
  return ({ method, path, query, headers, body }) => {
    const key = decodeURIComponent(path).split('/').slice(2).join('/');
    if (query.has('uploads')) return { body: '<ListMultipartUploadsResult></ListMultipartUploadsResult>' };
    if (query.has('delete')) {
      for (const [, name] of String(body).matchAll(/<Key>(.*?)<\/Key>/g)) objects.delete(name!);
      return { body: '<DeleteResult></DeleteResult>' };
    }
    if (query.has('list-type')) {
      const names = [...objects.keys()].filter((name) => name.startsWith(query.get('prefix') ?? '')).sort();
      const items = names.map(
        (name) => `<Contents><Key>${name}</Key><Size>${objects.get(name)!.length}</Size></Contents>`,
      );
      return { body: `<ListBucketResult><IsTruncated>false</IsTruncated>${items.join('')}</ListBucketResult>` };
    }
    if (key === '') return { status: query.size === 0 ? 200 : 501 };
    if (method === 'PUT') objects.set(key, body);
    if (method === 'DELETE') objects.delete(key);
    if (method === 'PUT' || method === 'DELETE') return { headers: { etag: '"tag"' } };
    const bytes = objects.get(key);
    if (bytes === undefined) return { status: 404, body: '<Error><Code>NoSuchKey</Code></Error>' };
    const [, first, last] = /bytes=(\d+)-(\d*)/.exec(headers.range ?? '') ?? [];
    if (first === undefined) return { body: bytes };
    const part = bytes.subarray(Number(first), last === '' ? undefined : Number(last) + 1);
    const range = `bytes ${first}-${Number(first) + part.length - 1}/${bytes.length}`;
    return { status: 206, body: part, headers: { 'content-range': range } };
  };
}

it('runs fsck and rebuild to completion across retry delays', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Buffer>();
    const bucket = bucketOf(objects);
    let busyCount = 0;
    const store = await startScriptedServer((request, index) =>
      busyCount-- > 0 ? { status: 503 } : bucket(request, index),
    );
    const env = {
      AWS_ENDPOINT_URL: store.url,
      AWS_ENDPOINT_URL_S3: store.url,
      AWS_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: 'key',
      AWS_SECRET_ACCESS_KEY: 'secret',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    const flags = ['--store', 's3://bucket/cairn', '--meta', 'level', '--data', data];
    const run = (command: string) => {
      busyCount = 2;
      return runCairn([command, ...flags], { env, ownProcess: true });
    };
    try {
      const server = await startCairnServer(flags, { env, ownProcess: true });
      await runCairn(['put', '-'], { server: server.url, input: 'to be lost' });
      await server.stop();
      const [lost] = [...objects].find(([, bytes]) => bytes.includes('to be lost'))!;
      objects.delete(lost);
      expect(await run('fsck')).toMatchObject({
        code: exitCodes.unwell,
        stdout: expect.stringContaining('missing from the bucket'),
      });
      expect(await run('rebuild')).toMatchObject({ code: exitCodes.ok, stdout: expect.stringContaining('0 blobs') });
    } finally {
      await store.close();
    }
  }));
