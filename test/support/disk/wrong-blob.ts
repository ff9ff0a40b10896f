// A blob whose record names the chunks of another, as after a fault in the memory.

import { expect } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { ask } from '../protocols/http-client.js';
import { seededRandom } from '../simulation/random.js';

const size = 2_500_000;

/** The content that the blob should have. */
export const rightBytes: Uint8Array = seededRandom(1).bytes(size);
const digest = digestBlob(rightBytes);
const wrongBlobPath = `/blobs/${hashHex(digest.hash)}`;

export async function storeWrongBlob(client: CairnClient): Promise<void> {
  const other = await client.put(seededRandom(2).bytes(size));
  for await (const _ of (await client.retention()).collect({ saveSpace: true }));
  const copies = await client.copies();
  const [form] = await copies.describe([other.digest]);
  await copies.writeChunked(digest, form!.manifest!.root, undefined, { isTrusted: true });
}

export async function scrubWhole(client: CairnClient): Promise<void> {
  for await (const _ of (await client.scrub()).checkAll({ whole: true }));
}

/** Tries the reads that do not verify the hash in the client. */
export async function expectUnreadable(url: string, client: CairnClient): Promise<void> {
  for (const version of ['h1', 'h2'] as const) {
    for (const headers of [{}, { range: 'bytes=5-9' }, { 'accept-encoding': 'zstd' }])
      expect((await ask(version, url + wrongBlobPath, { headers })).status).toBeGreaterThanOrEqual(400);
  }
  const [blake3, sizeBytes] = [Buffer.from(digest.hash).toString('base64'), size];
  const calls = {
    'cairn.v1.DeltaService/ReadRanges': { content: { blob: blake3 }, ranges: [{ length: 99 }] },
    'cairn.v1.TierService/ReadValue': { blake3, end: 99 },
    'zako.v1.transport.Transport/Download': { metadata: { digest: { blake3, sizeBytes } } },
  };
  for (const [method, request] of Object.entries(calls)) {
    const body = Buffer.from(`.....${JSON.stringify(request)}`).fill(0, 0, 5);
    body.writeUInt32BE(body.length - 5, 1);
    const headers = { 'content-type': 'application/connect+json' };
    const response = await fetch(`${url}/${method}`, { method: 'POST', headers, body });
    expect((await response.text()).slice(0, 300), method).toMatch(/"code": ?"(data_loss|not_found)"/);
  }
  // A client sends the whole blob if the base of its delta is missing.
  const listed = await fetch(`${url}/cairn.v1.DeltaService/ListChunks`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ content: { blob: blake3 } }),
  });
  expect(await listed.json()).toMatchObject({ code: 'not_found' });
  await expect(client.get(digest, { start: 5, length: 4 }).next()).rejects.toThrow();
}
