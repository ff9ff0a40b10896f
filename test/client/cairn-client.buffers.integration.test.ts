// The client frees and reuses memory during transfers. These tests check that no caller and no socket sees that.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clientLimits } from '../../src/base/limits/client.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { freedAfterUse } from '../../src/client/local/freed-after-use.js';
import { textBytes, withInsertion } from '../support/content/text-bytes.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { startTestServer, testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const random = seededRandom(1);
const content = Buffer.concat([random.bytes(5_000_000), textBytes(random, 2_000_000)]);

async function start(compression: 'always' | 'never') {
  const server = await startTestServer({});
  const proxy = await startCuttingProxy(server.url);
  const options = { compression, retryIntervalMilliseconds: 1 };
  const [client, files] = [connect(proxy.url, options), new FileClient({ addresses: [proxy.url], ...options })];
  onTestFinished(() => {
    client.close();
    files.close();
    return proxy.close();
  });
  return { proxy, client, files };
}

async function joined(pieces: AsyncIterable<Uint8Array>, keep = (piece: Uint8Array) => piece): Promise<Buffer> {
  const kept: Uint8Array[] = [];
  for await (const piece of pieces) kept.push(keep(piece));
  return Buffer.concat(kept);
}

it.each(['never', 'always'] as const)("leaves a caller's bytes intact, with compression %s", async (compression) => {
  const { client } = await start(compression);
  const given = Buffer.from(content);
  const { digest } = await client.put(given);
  expect(given.equals(content)).toBe(true);
  expect((await joined(client.get(digest))).equals(content)).toBe(true);
});

it('keeps the socket reads that a paused download shares with others', async () => {
  const { client } = await start('never');
  const { digest } = await client.put(content);
  const [paused, ...others] = [client.get(digest), client.get(digest), client.get(digest)];
  const [first, ...wholes] = await Promise.all([paused.next(), ...others.map((pieces) => joined(pieces))]);
  for (const whole of [...wholes, Buffer.concat([first.value, await joined(paused)])]) {
    expect(content.equals(whole)).toBe(true);
  }
});

it.each([
  { name: 'plain', options: {} },
  { name: 'verified', options: { verify: true } },
  { name: 'as a delta', options: {}, base: withInsertion(content) },
])('delivers a resumed download whose pieces are freed: $name', async ({ options, base }) => {
  const { proxy, client } = await start('always');
  const { digest } = await client.put(content);
  const like = join(await testDirectory(), 'base');
  if (base !== undefined) await writeFile(like, base);
  proxy.cutAfterBytes = 2_000_000;
  proxy.cutAll();
  const pieces = freedAfterUse(client.get(digest, { ...options, like }));
  expect((await joined(pieces, (piece) => new Uint8Array(piece))).equals(content)).toBe(true);
});

it.each(['never', 'always'] as const)(
  'resumes the upload of a local file, with compression %s',
  async (compression) => {
    const { proxy, files } = await start(compression);
    const path = join(await testDirectory(), 'file');
    const long = Buffer.concat([content, content, content]);
    await writeFile(path, long);
    proxy.cutAfterBytesToServer = clientLimits.filePartBytes + 1_000_000;
    const { file_id } = await files.uploadFile('file', path);
    expect(proxy.bytesToServer).toBeGreaterThan(proxy.cutAfterBytesToServer);
    expect((await files.download(file_id)).equals(long)).toBe(true);
  },
);

it('has sent each piece of a part before it requests the next', async () => {
  const { files } = await start('never');
  const buffer = Buffer.alloc(10_000);
  function* read(start: number) {
    for (let at = start; at < content.length; at += buffer.length)
      yield buffer.subarray(0, content.copy(buffer, 0, at));
  }
  const { file_id } = await files.uploadResumable('file', content.length, read);
  expect((await files.download(file_id)).equals(content)).toBe(true);
});
