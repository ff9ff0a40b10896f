// What a sync sends, requests and reads for large files at new paths.

import { type FileHandle, open, rename, rm, writeFile } from 'node:fs/promises';
import { type ClientHttp2Session, connect } from 'node:http2';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { kib, mib } from '../../../src/base/units.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { noise, spliced } from '../../support/content/edits.js';
import { testDirectory } from '../../support/servers/tiers.js';

const size = 8 * mib;
let directory: string;
let teams: Teams;

beforeEach(async () => {
  [directory, teams] = [await testDirectory(), await startTeams(await testDirectory(), { workers: 0 })];
  vi.stubEnv('XDG_CACHE_HOME', await testDirectory());
});

afterEach(async () => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  await teams.close();
});

/** Adds the files and syncs the directory. Checks that the server has them, and returns the client's traffic. */
async function add(files: Record<string, Uint8Array>, client: CairnClient = teams.root.client): Promise<number> {
  for (const [name, bytes] of Object.entries(files)) await writeFile(join(directory, name), bytes);
  const total = () => client.traffic().sentBytes + client.traffic().receivedBytes;
  const before = total();
  await client.sync(directory, { name: 'inbox/tree' });
  const traffic = total() - before;
  expect(await teams.root.client.missing(Object.values(files).map(digestBlob), { asParts: true })).toEqual([]);
  return traffic;
}

const first = noise(1, size);
const second = Buffer.concat([noise(2, mib), first.subarray(mib)]);

it('sends a new file as a delta of the candidate that resembles it most', async () => {
  await add({ 'step-100.pt': Buffer.concat([noise(3, size / 2), first.subarray(size / 2)]), 'best.pt': first });
  expect(await add({ 'step-200.pt': second })).toBeLessThan(mib + 200 * kib);
  expect(digestBlob(await teams.root.client.bytes(digestBlob(second)))).toEqual(digestBlob(second));
});

it('prefers the latest of a series to the oldest, which was deleted', async () => {
  await add({ 'dump-1.sql': first, 'dump-2.sql': second });
  await rm(join(directory, 'dump-1.sql'));
  expect(await add({ 'dump-3.sql': spliced(second, 5 * mib, 'a row') })).toBeLessThan(200 * kib);
});

it('follows a rename into a series of unrelated files', async () => {
  await add({ 'video-1.mp4': noise(3, size), 'draft.mp4': first });
  await rename(join(directory, 'draft.mp4'), join(directory, 'video-2.mp4'));
  expect(await add({ 'video-2.mp4': spliced(first, 5, 'a title') })).toBeLessThan(200 * kib);
});

it('sends the whole file for a caller that may only write', async () => {
  const { client } = await teams.scoped({ inbox: ['write'] });
  await add({ 'step-100.pt': first }, client);
  expect(await add({ 'step-200.pt': second }, client)).toBeGreaterThan(size);
});

it('makes no further call for unrelated files, and reads little more of the disk', async () => {
  const unrelated = (extension: string, ...seeds: number[]) =>
    Object.fromEntries(seeds.map((seed) => [`clip-${seed}.${extension}`, noise(seed, size + seed * 1001)]));
  await add({ ...unrelated('mp4', 4), 'intro.mp4': noise(3, size + 7000), 'outro.mp4': noise(5, size + 3000) });
  const [handle, session] = [await open(directory), connect(teams.url)];
  session.destroy();
  await handle.close();
  const reads = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'read');
  const calls = vi.spyOn(Object.getPrototypeOf(session) as ClientHttp2Session, 'request');
  const costOf = async (files: Record<string, Uint8Array>) => {
    vi.clearAllMocks();
    const traffic = await add(files);
    const results = await Promise.all(reads.mock.results.map(({ value }) => value));
    const readBytes = results.reduce((sum, { bytesRead }) => sum + bytesRead, 0);
    const methods = calls.mock.calls.map(([headers]) => `${Reflect.get(headers!, ':path')}`);
    // How presence checks are batched depends on timing. They count in the traffic.
    return { traffic, readBytes, methods: methods.filter((method) => !method.endsWith('/FindMissing')).sort() };
  };
  const withoutCandidates = await costOf(unrelated('mkv', 8, 9));
  const sampled = await costOf(unrelated('mp4', 6, 7));
  expect(sampled.methods).toContainEqual(expect.stringMatching(/Upload$/));
  expect(sampled.methods).toEqual(withoutCandidates.methods);
  expect(sampled.traffic - withoutCandidates.traffic).toBeLessThan(kib);
  // Each new file has two samples, which read 2 % of both sides.
  const extraShare = (sampled.readBytes - withoutCandidates.readBytes) / (2 * size);
  expect(extraShare).toBeGreaterThan(0.04);
  expect(extraShare).toBeLessThan(0.08);
});
