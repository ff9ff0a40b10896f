// Streams beyond the client's memory limit, and local files.

import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { clientLimits } from '../../../src/base/limits/client.js';
import * as browser from '../../../src/client/browser.js';
import { type CairnClient, connect, digestBlob } from '../../../src/client/client.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const content = seededRandom(1).bytes(3_500_000);
const digest = digestBlob(content);
let served: Served;
let client: CairnClient;
let directory: string;

beforeEach(async () => {
  served = await serve(new MemoryStore());
  client = connect(served.url);
  directory = await mkdtemp(join(tmpdir(), 'cairn-spool-'));
  vi.stubEnv('TMPDIR', directory);
  lowerLimits(clientLimits, { unnamedSourceBytesMax: 250_000 });
});

afterEach(async () => {
  vi.unstubAllEnvs();
  client.close();
  await served.server.close();
  await rm(directory, { recursive: true });
});

/** Reuses its buffer, as a source may. */
async function* stream(atEnd = async () => {}): AsyncGenerator<Uint8Array> {
  const piece = new Uint8Array(100_000);
  for (let at = 0; at < content.length; at += piece.length) {
    piece.set(content.subarray(at, at + piece.length));
    yield piece;
  }
  await atEnd();
}

it('stores a long stream as a blob, through a file that has no name', async () => {
  const expectNoFile = async () => expect(await readdir(directory)).toEqual([]);
  expect(await client.put(stream(expectNoFile))).toEqual({ digest, existed: false });
  expect(Buffer.compare(await client.bytes(digest), content)).toBe(0);
});

it('stores a stream of unknown length as a file', async () => {
  const files = await client.files();
  await files.upload('long', stream());
  expect(Buffer.compare(await files.download('long'), content)).toBe(0);
  await files.upload('short', ['sh', 'ort']);
  expect(String(await files.download('short'))).toBe('short');
});

it('stores nothing of a long stream that fails, is canceled, or differs from `expect`', async () => {
  const [failure, controller] = [new Error('broken'), new AbortController()];
  await expect(client.put(stream(() => Promise.reject(failure)))).rejects.toBe(failure);
  const canceled = client.put(
    stream(async () => controller.abort()),
    { signal: controller.signal },
  );
  await expect(canceled).rejects.toMatchObject({ code: 'canceled' });
  await expect(client.put(stream(), { expect: digestBlob('other').hash })).rejects.toMatchObject({
    code: 'digest_mismatch',
  });
  expect(await client.missing([digest])).toEqual([digest]);
});

it('refuses a long stream in browsers', async () => {
  await expect(browser.connect(served.url).put([content])).rejects.toMatchObject({ code: 'too_large' });
});

it('stores a local file, and of its next version only the changes', async () => {
  const path = join(directory, 'file');
  await writeFile(path, '');
  expect((await client.putFile(path)).digest).toEqual(digestBlob(''));
  await writeFile(path, content);
  expect(await client.putFile(path)).toEqual({ digest, existed: false });
  await writeFile(path, [content, 'more']);
  const before = client.traffic().sentBytes;
  const next = await client.putFile(path, { like: digest });
  expect(client.traffic().sentBytes - before).toBeLessThan(content.length / 4);
  expect(Buffer.from(await client.bytes(next.digest, { start: content.length })).toString()).toBe('more');
});
