// Writes through S3 to real processes with workers: on three replicas, of which some are killed, and on a bucket.

import { hash, randomBytes, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { minioProgram, startMinio } from '../../support/bucket/minio.js';
import { RaftProcesses } from '../../support/cluster/raft-processes.js';
import { runCairn, s3UrlOf, startCairnServer } from '../../support/processes/cairn-process.js';
import { S3Client, type S3Response } from '../../support/protocols/s3-client.js';
import { fieldOf, type ListedPart, outcomeOf, S3Writer } from '../../support/protocols/s3-writer.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('s3-write-deployments');
const flags = ['--workers', '2', '--listen', 's3=127.0.0.1:0', '--s3-writes'];
const partBytes = 5 * mib;
const attemptsCountMax = 300;

const sendTo = (url: string, ...request: Parameters<S3Client['send']>) => {
  const client = new S3Client(url);
  return client.send(...request).finally(() => client.close());
};
const writerAt = (url: string) => new S3Writer({ send: (...request) => sendTo(url, ...request) });

/**
 * Like Amazon's SDKs, it repeats a request after a 503 or a broken connection. Each attempt goes to the next server. With
 * `onLost`, it loses the response of its first success, which a real kill does too rarely.
 */
function retryingWriter(urls: () => readonly string[], first: number, onLost?: () => void): S3Writer {
  let [next, lose] = [first, onLost];
  return new S3Writer({
    async send(...request) {
      for (let attempt = 0; attempt < attemptsCountMax; attempt++) {
        const response = await sendTo(urls()[next++ % urls().length]!, ...request).catch(() => undefined);
        if (lose && response?.status === 200) {
          lose();
          lose = undefined;
        } else if (response && !/^503|^200 (SlowDown|ServiceUnavailable)/.test(outcomeOf(response))) return response;
        await sleep(200);
      }
      throw new Error(`no server has answered the request for ${request[0]}`);
    },
  });
}

async function expectContent(s3: S3Writer, key: string, content: Buffer): Promise<S3Response> {
  const response = await s3.get(key);
  expect([response.status, response.bytes.equals(content)], key).toEqual([200, true]);
  return response;
}

/**
 * Three writers upload parts while GC runs, and `crash` interrupts them twice. The upload must then complete with each
 * part that a server has acknowledged.
 */
async function expectPartsToSurvive(
  writer: (index: number) => S3Writer,
  mainUrl: () => string,
  crash: () => Promise<void>,
) {
  const [key, acknowledged] = ['survivor', new Map<ListedPart, Buffer>()];
  const uploadId = await writer(0).begin(key);
  let [isOver, partsCount, collectionsCount, mayBegin] = [false, 0, 0, 0];
  const upload = async (s3: S3Writer) => {
    while (!isOver) {
      if (partsCount >= mayBegin) await sleep(20);
      else {
        const [number, body] = [++partsCount, randomBytes(partBytes)];
        acknowledged.set(await s3.add(key, uploadId, number, { body }), body);
      }
    }
  };
  const collect = async () => {
    while (!isOver) if ((await runCairn(['gc'], { server: mainUrl() })).code === 0) collectionsCount++;
  };
  const interrupt = async () => {
    for (const _ of [1, 2]) {
      const before = acknowledged.size;
      mayBegin = partsCount + 6;
      await expect.poll(() => acknowledged.size, { interval: 5 }).toBeGreaterThan(before + 1);
      await crash();
      await expect.poll(() => acknowledged.size).toBe(mayBegin);
    }
    // One collection begins after the last part.
    await expect.poll(() => collectionsCount).toBeGreaterThan(collectionsCount + 1);
  };
  await Promise.all(
    [interrupt(), collect(), ...[0, 1, 2].map((index) => upload(writer(index)))].map((work) =>
      work.finally(() => {
        isOver = true;
      }),
    ),
  );
  const parts = [...acknowledged.keys()].sort((a, b) => a.number - b.number);
  expect(outcomeOf(await writer(1).complete(key, uploadId, parts))).toBe('200');
  expect(await runCairn(['gc'], { server: mainUrl() })).toMatchObject({ code: 0 });
  await expectContent(writer(2), key, Buffer.concat(parts.map((part) => acknowledged.get(part)!)));
}

/** A file with two versions is deleted. It must return whole after `crash` and GC. */
async function expectDeletedToReturn(
  writer: (index: number) => S3Writer,
  mainUrl: () => string,
  crash: () => Promise<void>,
) {
  const [key, first, second] = ['deleted', randomBytes(2 * mib), randomBytes(1000)];
  const cairn = async (...args: string[]) =>
    expect(await runCairn(args, { server: mainUrl() })).toMatchObject({ code: 0 });
  for (const content of [first, second]) await writer(0).put(key, content);
  for (const index of [0, 1, 2]) await expectContent(writer(index), key, second);
  await writer(1).delete(key);
  for (const index of [0, 1, 2]) expect(outcomeOf(await writer(index).get(key))).toBe('404 NoSuchKey');
  await crash();
  await cairn('gc');
  await cairn('file', 'restore', key);
  for (const index of [0, 1, 2]) await expectContent(writer(index), key, second);
  expect((await writer(2).get(key, { query: { versionId: '1' } })).bytes.equals(first)).toBe(true);
}

describe('three nodes', () => {
  let group: RaftProcesses;
  const s3Urls = new Map<string, string>();
  const writer = (index: number, onLost?: () => void) => retryingWriter(() => [...s3Urls.values()], index, onLost);
  const killLeader = async (leader: string) => {
    await group.kill(leader);
    await group.start(leader);
    s3Urls.set(leader, await group.s3UrlOf(leader));
    await group.settled();
  };

  beforeAll(async () => {
    group = await RaftProcesses.start(join(directory, 'raft'), 3, { flags });
    for (const name of group.names) s3Urls.set(name, await group.s3UrlOf(name));
  });
  afterAll(() => group.stop());

  /** Twenty writers put their own content under a condition. All but the one whose content is stored must fail. */
  async function race(key: string, condition: Record<string, string>, hasIds: boolean, onLost?: () => void) {
    const puts = Array.from({ length: 20 }, (_, index) =>
      writer(index, onLost).put(key, `${key} ${JSON.stringify(condition)} ${index}`, {
        ...condition,
        ...(hasIds && { 'amz-sdk-invocation-id': randomUUID() }),
      }),
    );
    const outcomes = (await Promise.all(puts)).map(outcomeOf);
    const { text, headers } = await writer(0).get(key);
    const others = outcomes.toSpliced(Number(text.split(' ').at(-1)), 1);
    expect(others, key).toEqual(Array(19).fill('412 PreconditionFailed'));
    return { outcomes, version: headers['x-amz-version-id'], etag: headers.etag! };
  }

  it.each([true, false])('let one of 20 conditional Puts win, with ids for retries: %s', async (hasIds) => {
    const first = await race(`calm-${hasIds}`, { 'if-none-match': '*' }, hasIds);
    const second = await race(`calm-${hasIds}`, { 'if-match': first.etag }, hasIds);
    expect([first, second]).toMatchObject(
      ['1', '2'].map((version) => ({ version, outcomes: expect.arrayContaining(['200']) })),
    );
  });

  // Without an id, a winner that has lost its response fails its own condition.
  it.each([true, false])('store one of 20 while the leader is killed, with ids for retries: %s', async (hasIds) => {
    for (const round of [1, 2]) {
      const leader = (await group.leader())!;
      // The first commit shows that the others are under way.
      const committed = Promise.withResolvers<void>();
      const races = Array.from({ length: 12 }, async (_, index) => {
        await sleep(10 * index);
        return race(`killed-${hasIds}-${round}-${index}`, { 'if-none-match': '*' }, hasIds, committed.resolve);
      });
      const killing = committed.promise.then(() => killLeader(leader));
      const [results] = await Promise.all([Promise.all(races), killing]);
      for (const { version, outcomes } of results) {
        expect(version).toBe('1');
        expect(outcomes.includes('200')).toBe(hasIds);
      }
    }
  });

  it('take the parts of an upload in parallel, and each completes it', async () => {
    const nodes = [...s3Urls.values()].map(writerAt);
    for (const [at, creator] of nodes.entries()) {
      const [key, content] = [`spread-${at}`, randomBytes(5 * partBytes + 1000)];
      const uploadId = await creator.begin(key, { 'x-amz-meta-a': '1' });
      const parts = [0, 1, 2, 3, 4, 5].map((index) => {
        const body = content.subarray(index * partBytes, (index + 1) * partBytes);
        return nodes[(at + (index % 2)) % 3]!.add(key, uploadId, index + 1, { body });
      });
      const etag = fieldOf(await nodes[(at + 2) % 3]!.complete(key, uploadId, await Promise.all(parts)), 'ETag');
      for (const s3 of nodes)
        expect((await expectContent(s3, key, content)).headers).toMatchObject({ etag, 'x-amz-meta-a': '1' });
      expect((await creator.put(`${key}-whole`, content)).headers.etag).toBe(`"${hash('md5', content)}"`);
    }
  });

  it('lose no acknowledged part to kill -9 or GC', () =>
    expectPartsToSurvive(
      writer,
      () => group.urls[0]!,
      async () => killLeader((await group.leader())!),
    ));

  it('restore a deleted file after kill -9 and GC', () =>
    expectDeletedToReturn(
      writer,
      () => group.urls[0]!,
      async () => killLeader((await group.leader())!),
    ));
});

/** Starts a server, which `crash` kills and starts again. */
async function startSingle(more: readonly string[], env = {}) {
  const start = () => startCairnServer([...more, '--listen', '127.0.0.1:0', ...flags], { env, ownProcess: true });
  let server = await start();
  let s3Url = await s3UrlOf(server);
  onTestFinished(async () => void (await server.stop()));
  const crash = async () => {
    await server.stop('SIGKILL');
    server = await start();
    s3Url = await s3UrlOf(server);
  };
  return { writer: () => retryingWriter(() => [s3Url], 0), url: () => server.url, crash };
}

it('one server loses no acknowledged part to kill -9 or GC', async () => {
  const { writer, url, crash } = await startSingle(['--data', join(directory, 'single')]);
  await expectPartsToSurvive(writer, url, crash);
});

describeWith('a server on a bucket', 'MinIO', minioProgram, (program) => {
  it('stores puts, parts and copies, which outlast their sources, GC and kill -9', async () => {
    const minio = await startMinio(program);
    onTestFinished(() => minio.stop());
    const store = ['--data', join(directory, 'bucket'), '--meta', 'level', '--store', 's3://cairn/writes'];
    const { writer, url, crash } = await startSingle(store, minio.variables);
    const [s3, content, headers] = [writer(), randomBytes(11 * mib), { 'x-amz-meta-a': '1' }];
    const md5Tag = (await s3.put('put', content, headers)).headers.etag;
    await s3.put('small', 'small');
    const etag = fieldOf(await s3.putInParts('parts', content, partBytes, headers), 'ETag');
    await s3.copy('copy', 'files/parts');
    const uploadId = await s3.begin('ranges', headers);
    const ranges = [`0-${6 * mib - 1}`, `${6 * mib}-${content.length - 1}`].map((range, index) => {
      const source = { 'x-amz-copy-source': 'files/put', 'x-amz-copy-source-range': `bytes=${range}` };
      return s3.add('ranges', uploadId, index + 1, { headers: source });
    });
    const parts = await Promise.all(ranges);
    for (const key of ['put', 'parts', 'copy']) {
      expect((await expectContent(s3, key, content)).headers).toMatchObject({
        etag: key === 'put' ? md5Tag : etag,
        ...headers,
      });
      await s3.delete(key);
      expect(await runCairn(['gc'], { server: url() })).toMatchObject({ code: 0 });
    }
    await crash();
    await s3.complete('ranges', uploadId, parts);
    expect((await expectContent(s3, 'ranges', content)).headers).toMatchObject({ etag, ...headers });
    await expectContent(s3, 'small', Buffer.from('small'));
    await expectPartsToSurvive(writer, url, crash);
    await expectDeletedToReturn(writer, url, crash);
  });
});
