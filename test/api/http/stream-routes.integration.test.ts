// Live streams over plain HTTP.

import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { mib } from '../../../src/base/units.js';
import { connect } from '../../../src/client/connect.js';
import type { StreamClient } from '../../../src/client/services/stream-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let served: Served;
let streams: StreamClient;
const store = new WatchedStore();
beforeAll(async () => {
  served = await serve(store);
  streams = await connect(served.url).streams();
});
afterAll(async () => {
  await served.server.close();
  expect(store.openHandles).toBe(0);
});

const urlOf = (key: string) => `${served.url}/streams/${key}`;
const post = (key: string, body: string, method = 'POST') =>
  fetch(urlOf(key), { method, body, headers: { 'content-type': 'text/plain' } });
const get = async (key: string, range?: string) => {
  const response = await fetch(urlOf(key), range === undefined ? {} : { headers: { range } });
  const { status, headers } = response;
  return { status, range: headers.get('content-range'), text: () => response.text(), headers };
};

describe('GET of a live stream', () => {
  it('follows it to its end: from the start, from an offset, or from now', async () => {
    expect(await (await post('live/a', 'abcd')).json()).toMatchObject({ size: 4 });
    const whole = await get('live/a');
    expect([whole.status, whole.headers.get('content-length')]).toEqual([200, null]);
    expect(whole.headers.get('content-type')).toBe('text/plain');
    const video = await get('live/a', 'bytes=0-');
    expect(video.status).toBe(200);
    const behind = await get('live/a', 'bytes=2-9007199254740991');
    expect([behind.status, behind.range]).toEqual([206, 'bytes 2-9007199254740991/*']);
    const now = await get('live/a?from=now', 'bytes=1-2');
    expect([now.status, now.range]).toEqual([200, null]);
    await post('live/a', 'ef');
    await streams.stop('live/a');
    expect(await Promise.all([whole, video, behind, now].map((response) => response.text()))).toEqual([
      'abcdef',
      'abcdef',
      'cdef',
      'ef',
    ]);
  });

  it.each([
    ['bytes=1-2', 206, 'bytes 1-2/*', 'bc'],
    ['bytes=0-0', 206, 'bytes 0-0/*', 'a'],
    ['bytes=2-', 206, 'bytes 2-3/*', 'cd'],
    ['bytes=1-99', 206, 'bytes 1-3/*', 'bcd'],
    ['bytes=-3', 206, 'bytes 1-3/*', 'bcd'],
    ['bytes=4-', 416, 'bytes */4', undefined],
    ['bytes=5-9007199254740991', 416, 'bytes */4', undefined],
  ])('responds to %s with the existing bytes', async (range, status, contentRange, text) => {
    if ((await get('live/b', 'bytes=0-0')).status === 404) await post('live/b', 'abcd');
    const response = await get('live/b', range);
    expect([response.status, response.range]).toEqual([status, contentRange]);
    if (text !== undefined) expect(await response.text()).toBe(text);
  });

  it('sends an HTTP/1.0 client the existing bytes, with a length', async () => {
    await post('live/c', 'abcd');
    const response = await fetch(urlOf('live/c'), { headers: { via: '1.0 old' } });
    expect([response.headers.get('content-length'), await response.text()]).toEqual(['4', 'abcd']);
  });

  it('is released when the reader disconnects', async () => {
    await post('live/d', 'abcd');
    const reader = request(urlOf('live/d')).end();
    await new Promise((resolve) => reader.once('response', (response) => response.once('data', resolve)));
    expect((await streams.status('live/d')).readers).toBe(1);
    reader.destroy();
    await expect.poll(async () => (await streams.status('live/d')).readers).toBe(0);
  });
});

it('a replaced publisher cannot end a live stream', async () => {
  const late = request(urlOf('live/e'), { method: 'PUT' });
  const responded = new Promise((resolve) => {
    late.once('response', (response) => resolve(response.resume().statusCode));
  });
  late.write('one');
  const status = () => streams.status('live/e').catch(() => undefined);
  await expect.poll(status).toMatchObject({ size: 3 });
  await post('live/e', 'two');
  late.end();
  expect(await responded).toBe(409);
  expect(await status()).toMatchObject({ size: 6, isLive: true });
});

it('appends all concurrent POSTs that declare their length, each in one place', async () => {
  const lines = [...'abcdefgh'].map((letter, at) => `${letter.repeat(at % 2 === 0 ? 5 : 200_000)}\n`);
  const responses = await Promise.all(lines.map((line) => post('live/f', line)));
  expect(responses.map(({ status }) => status)).toEqual(lines.map(() => 200));
  await streams.stop('live/f');
  expect((await (await get('live/f')).text()).split(/(?<=\n)/).sort()).toEqual(lines);
});

it.each([4 * mib, 4 * mib + 1])('appends a POST of %i bytes', async (size) => {
  expect(await (await post(`large/${size}`, 'x'.repeat(size))).json()).toMatchObject({ size });
});

describe('an ended stream', () => {
  it('is a blob, also under its key', async () => {
    expect((await post('over/a', 'whole', 'PUT')).status).toBe(200);
    await streams.stop('over/a', { waitForBlob: true });
    const response = await get('over/a', 'bytes=1-2');
    expect([response.status, response.range, await response.text()]).toEqual([206, 'bytes 1-2/5', 'ho']);
    const blob = await fetch(`${served.url}/blobs/${hashHex(digestBlob(Buffer.from('whole')).hash)}`);
    expect(await blob.text()).toBe('whole');
    expect((await post('over/a', 'more')).status).toBe(409);
  });

  it('is not found if it does not exist', async () => {
    expect((await get('over/none')).status).toBe(404);
    expect((await get('%ff')).status).toBe(400);
  });
});
