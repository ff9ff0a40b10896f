import { expect, it, onTestFinished, vi } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { connect } from '../../../src/client/browser/connect.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { startTestServer } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const content = new Uint8Array(seededRandom(1).bytes(4 * mib));
const digest = digestBlob(content);
const cut = () => Promise.reject(new TypeError('fetch failed'));

/** Returns undefined to let the part through. `index` counts the requests with parts. */
type Network = (part: {
  index: number;
  bytes: number;
  send(): Promise<Response>;
}) => Promise<Response> | Response | undefined;

async function setUp(network: Network) {
  const client = connect((await startTestServer({})).url, { retryCount: 1, retryIntervalMilliseconds: 1 });
  const sent = { partsCount: 0, partBytes: 0, wholeCount: 0 };
  const { fetch } = globalThis;
  const spy = vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, request) => {
    if (request?.method === 'PUT') sent.wholeCount++;
    if (!`${url}`.endsWith('/UploadPart')) return fetch(url, request);
    const bytes = (request!.body as Uint8Array).length;
    const send = () => {
      sent.partBytes += bytes;
      return fetch(url, request);
    };
    return network({ index: sent.partsCount++, bytes, send }) ?? send();
  });
  onTestFinished(() => {
    spy.mockRestore();
    client.close();
  });
  return { client, sent };
}

const refusal = (status: number, code: string) => Response.json({ code, message: code }, { status });

it.each<[string, number, Network]>([
  ['a lost response', 0, ({ index, send }) => (index === 0 ? send().then(cut) : undefined)],
  ['a limit of 1 MiB', 0, ({ bytes }) => (bytes > mib ? new Response('', { status: 413 }) : undefined)],
  ['such a limit at another origin', 0, ({ bytes }) => (bytes > mib ? cut() : undefined)],
  ['a server that has lost the upload', 0, ({ index }) => (index === 1 ? refusal(400, 'out_of_range') : undefined)],
  ['parts that reach several servers', 1, ({ index }) => (index % 2 ? refusal(400, 'out_of_range') : undefined)],
  ['a server with too many open uploads', 1, () => refusal(429, 'overloaded')],
])('stores a blob despite %s', async (_, wholeCount, network) => {
  const { client, sent } = await setUp(network);
  let reported = 0;
  const result = await client.put(new Blob([content]), { onSent: (bytes) => (reported += bytes) });
  expect([result.existed, reported, sent.wholeCount]).toEqual([false, content.length, wholeCount]);
  expect(sent.partBytes).toBeLessThan(content.length + mib);
  expect(await client.missing([digest])).toEqual([]);
});

it.each([true, false])('continues the upload of a call that failed, if its bytes were right: %s', async (wereRight) => {
  let isDown = true;
  const { client, sent } = await setUp(({ index }) => (isDown && index >= 2 ? cut() : undefined));
  const earlier = wereRight ? content : new Uint8Array(content.length);
  await expect(client.put(earlier, { expect: digest })).rejects.toMatchObject({ code: 'unavailable' });
  [isDown, sent.partBytes] = [false, 0];
  await client.put(content);
  expect(sent.partBytes < content.length).toBe(wereRight);
  expect(await client.missing([digest])).toEqual([]);
});
