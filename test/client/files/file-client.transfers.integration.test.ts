// The arguments of `upload` and `download`. test/clients/file-transfers.* has what all clients share.

import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FileClient as BrowserFileClient } from '../../../src/client/browser.js';
import { FileClient, type FileClientOptions } from '../../../src/client/client.js';
import { startRecordingProxy } from '../../clients/recording-proxy.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

let served: Awaited<ReturnType<typeof serve>>;
const lines = (count: number) => Array.from({ length: count }, (_, line) => `line ${line}\n`).join('');

beforeAll(async () => {
  served = await serve(new MemoryStore());
});

afterAll(() => served.server.close());

function open(url = served.url, options: Partial<FileClientOptions> = {}): FileClient {
  const files = new FileClient({ addresses: [url], retryIntervalMilliseconds: 1, ...options });
  onTestFinished(() => files.close());
  return files;
}

async function localFile(content: string) {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-download-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const to = pathToFileURL(join(directory, 'file'));
  await writeFile(to, content);
  return { directory, to };
}

describe.each([
  ['Node', (url: string) => open(url) as Pick<BrowserFileClient, 'upload' | 'download'>],
  ['browsers', (url: string) => new BrowserFileClient({ addresses: [url] })],
])('in %s', (name, connect) => {
  it('refuses a malformed range, and an empty range of no file', async () => {
    const files = connect(served.url);
    await files.upload('digits', '0123456789');
    for (const range of [{ start: -3 }, { start: 1.5 }, { start: Number.NaN }, { length: -1 }])
      await expect(files.download('digits', range)).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(await files.download('digits', { start: 7, length: Number.POSITIVE_INFINITY })).toHaveLength(3);
    expect(await files.download('digits', { length: 0 })).toHaveLength(0);
    await expect(files.download('absent', { length: 0 })).rejects.toMatchObject({ code: 'not_found' });
  });

  it('sends a short stream and its options in one request', async () => {
    const { url, requests } = await startRecordingProxy(served.url);
    const files = connect(url);
    await files.upload(name, ['one ', 'two'], { contentType: 'text/X; a=b' });
    await expect(files.upload(name, '', { ifExists: 'fail' })).rejects.toMatchObject({ code: 'already_exists' });
    await expect(files.upload(name, '', { ifMatch: 'other' })).rejects.toMatchObject({ code: 'failed_precondition' });
    await expect(files.upload(name, '', { copiesMin: 2 })).rejects.toMatchObject({ code: 'failed_precondition' });
    // The condition costs the client one release check.
    expect(requests).toHaveLength(4 + 1);
    expect(await open().info(name)).toMatchObject({ version: 1, file_size: 7, content_type: 'text/X; a=b' });
  });

  it('resumes a range by name', async () => {
    const content = lines(2000);
    await open().upload('range', content);
    const { url, requests } = await startRecordingProxy(
      served.url,
      (_, index) => index < 2 && { loses: 'half of the body' },
    );
    const range = await connect(url).download('range', { start: 10, length: 8000 });
    expect(Buffer.from(range).toString()).toBe(content.slice(10, 8010));
    expect(requests).toHaveLength(3);
  });
});

it('gets a small file through a link that never carries all of it', async () => {
  const proxy = await startCuttingProxy(served.url);
  onTestFinished(proxy.close);
  proxy.cutAfterBytesToServer = 300_000;
  const stored = await open(proxy.url, { compression: 'never' }).upload('cut', lines(60_000));
  expect(stored).toMatchObject({ version: 1, file_size: lines(60_000).length });
});

it.each([
  ['always', 'zstd'],
  [true, undefined],
] as const)('sends a small file on a fast link with compression: %s in the coding %s', async (compression, coding) => {
  const { url, requests } = await startRecordingProxy(served.url);
  const files = open(url, { compression });
  await files.upload(`${coding}`, lines(2000));
  expect(String(await files.download(`${coding}`))).toBe(lines(2000));
  expect(requests).toMatchObject([{ headers: { 'content-length': expect.any(String) } }, {}]);
  expect(requests[0]!.headers['content-encoding']).toBe(coding);
});

it('frees the connection if the consumer reads nothing', async () => {
  const files = open(served.url, { maxConnections: 1 });
  const { file_size: size } = await files.upload('unread', lines(60_000));
  const content = await files.download('unread', { to: async (_, given) => given });
  expect(content).toEqual({ size, manifest: (await files.info('unread')).manifest });
});

it('fetches only what the replaced file lacks', async () => {
  const content = lines(200_000);
  await open().upload('delta', content);
  const { to } = await localFile(`earlier ${content}`);
  const files = open(served.url, { compression: 'never' });
  await files.download('delta', { to });
  expect((await readFile(to, 'utf8')) === content).toBe(true);
  expect(files.traffic().receivedBytes).toBeLessThan(content.length / 10);
});

it('leaves the local file alone if the download fails', async () => {
  await open().upload('fails', lines(2000));
  const { directory, to } = await localFile('mine');
  const { url } = await startRecordingProxy(served.url, (_, index) =>
    index === 0 ? { loses: 'half of the body' } : { refusal: 403 },
  );
  await expect(open(url).download('fails', { to })).rejects.toMatchObject({ code: 'permission_denied' });
  expect([await readdir(directory), await readFile(to, 'utf8')]).toEqual([['file'], 'mine']);
});

it('takes only the URL of a regular file', async () => {
  const { directory } = await localFile('');
  for (const to of [new URL(served.url), pathToFileURL(directory), { path: join(directory, 'file') } as never]) {
    await expect(open().upload('never', to)).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(open().download('never', { to })).rejects.toMatchObject({ code: 'invalid_argument' });
  }
});
