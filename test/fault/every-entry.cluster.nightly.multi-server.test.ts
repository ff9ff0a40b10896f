// Takes entries away from one node of three, while it runs and while it is stopped. The other nodes must keep everything, and the
// node must have its replicas again by the time that the cluster reports itself healthy, or lets another node stop.

import { readdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import { staleMarksPrefix } from '../../src/store/replicated/placement/stale-marks.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { flipStored, hasStored } from '../support/disk/damage-blobs.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { seededRandom } from '../support/simulation/random.js';
import { moveAside } from './entries.js';
import { awaitFileCheck, blobOf, hasNoticedFiles, type Upload, unreadable, upload, uploadsOf } from './uploads.js';

const random = seededRandom(1);
const [harmed, other, third] = ['master-1', 'master-2', 'master-3'] as const;
const isBlob = ({ path }: Upload) => path.startsWith('/blobs/');

describe('a cluster of three', () => {
  const cluster = useCluster(() => ({ flags: ['--gateway', 'http'] }));
  const urlOf = (name: string) => cluster().group.urlOf(name)!;
  const cairn = (name: string, ...args: string[]) => runCairn(args, { server: urlOf(name) });
  const stored: Upload[] = [];

  /** Repeats the uploads that an election has failed. */
  async function store(name: string, uploads: readonly Upload[]): Promise<void> {
    await expect.poll(async () => (await upload(urlOf(name), uploads)).length).toBe(uploads.length);
    stored.push(...uploads.filter((each) => !stored.includes(each)));
  }

  /** The uploads that should have a file on the node, and have none. Chunks and short values are in its log. */
  async function withoutFile(name: string, uploads: readonly Upload[]): Promise<string[]> {
    const files = (await readdir(join(cluster().directory, name), { recursive: true })).join();
    const lacks = ({ bytes }: Upload) => bytes.length > 65_536 && !files.includes(basename(blobOf(bytes).path));
    return uploads.filter((each) => isBlob(each) && lacks(each)).map(({ path }) => path);
  }

  it('stores an upload whose file all replicas have lost', async () => {
    const uploads = uploadsOf(random, 'again');
    await store(other, uploads);
    for (const name of [harmed, other, third]) await expect.poll(() => withoutFile(name, uploads)).toEqual([]);
    for (const name of [harmed, other, third]) await removeFiles(join(cluster().directory, name));
    await store(other, uploads);
    for (const name of [harmed, other, third]) await expect.poll(() => withoutFile(name, uploads)).toEqual([]);
  });

  it.each([[harmed], [harmed, other, third]])('counts no replica with unnoticed damage (%#)', async (...names) => {
    for (const { path, bytes } of uploadsOf(random, `damaged-${names.length}`)) {
      const request = { method: 'PUT', body: bytes, headers: { 'cairn-copies': '3' } };
      const put = async () => (await fetch(urlOf(other) + path, request)).ok;
      if (path.startsWith('/cache/')) continue;
      await expect.poll(put).toBe(true);
      for (const name of names) await flipStored(join(cluster().directory, name), bytes);
      await expect.poll(put).toBe(true);
      for (const name of names) expect(await hasStored(join(cluster().directory, name), bytes), path).toBe(true);
    }
  });

  it('counts no replica that has lost the file of an upload', async () => {
    const blob = blobOf(random.bytes(70_000));
    const request = { method: 'PUT', body: blob.bytes, headers: { 'cairn-copies': '3' } };
    const put = async () => (await fetch(urlOf(other) + blob.path, request)).ok;
    await expect.poll(put).toBe(true);
    await removeFiles(join(cluster().directory, harmed), basename(blob.path));
    await expect.poll(put).toBe(true);
    expect(await withoutFile(harmed, [blob])).toEqual([]);
  });

  it('marks a node that starts without large/ as stale', async () => {
    const { group, directory } = cluster();
    await store(other, uploadsOf(random, 'stale'));
    await expect.poll(() => withoutFile(harmed, stored)).toEqual([]);
    await group.settled();
    await group.kill(harmed, 'SIGTERM');
    await rm(join(directory, harmed, 'large'), { recursive: true });
    const client = connect(urlOf(other));
    try {
      const kv = await client.metadata();
      const { revision: before } = await kv.status();
      await group.start(harmed);
      const { revision: after } = await kv.txn({ success: [{ kind: 'put', key: textKey('end'), value: textKey('') }] });
      // The backfill may be over already, so this reads the history.
      const marks = prefixRange(textKey(`${staleMarksPrefix}${harmed}/`));
      let marksCount = 0;
      for (let revision = before + 1; revision <= after && marksCount === 0; revision++) {
        marksCount = await kv.count(marks, { revision });
      }
      expect(marksCount).toBeGreaterThan(0);
    } finally {
      client.close();
    }
  });

  const groups = [
    { name: 'large', pattern: /^large$/, isWatched: true },
    { name: 'log*, index and table*', pattern: /^(log[^/]*|index|table[^/]*)$/, isWatched: true },
    { name: 'large, log*, index and table*', pattern: /^(large|log[^/]*|index|table[^/]*)$/, isWatched: true },
    { name: 'meta*', pattern: /^meta[^/]*$/, isWatched: false },
  ];
  const cases = groups.flatMap((group) => ['runs', 'is stopped'].map((when) => ({ ...group, when })));

  it.each(cases)('keeps everything if a node loses $name while it $when', async ({ pattern, isWatched, when }) => {
    const { group, directory } = cluster();
    const name = `case-${stored.length}`;
    const repeated = uploadsOf(random, `${name}-repeated`);
    await store(other, [...uploadsOf(random, name), ...repeated]);
    await group.settled();
    const harm = () => moveAside(join(directory, harmed), join(directory, name), (path) => pattern.test(path));
    if (when === 'runs') {
      expect(await harm()).not.toEqual([]);
      if (isWatched) {
        await expect.poll(() => hasNoticedFiles(urlOf(harmed))).toBe(true);
        expect((await cairn(other, 'status')).code).not.toBe(0);
        expect((await cairn(third, 'cluster', 'ok-to-stop', other)).code).not.toBe(0);
      } else await awaitFileCheck();
      stored.push(...(await upload(urlOf(harmed), uploadsOf(random, `${name}-harmed`))));
      await store(other, [...repeated, ...uploadsOf(random, `${name}-other`)]);
    }
    await group.kill(harmed, 'SIGTERM');
    if (when === 'is stopped') expect(await harm()).not.toEqual([]);
    await group.start(harmed);

    // Nothing has read or scrubbed the node's blobs yet.
    await expect.poll(async () => (await cairn(third, 'cluster', 'ok-to-stop', other)).code).toBe(0);
    expect(await withoutFile(harmed, stored)).toEqual([]);
    const client = connect(urlOf(other));
    const blobs = stored.filter(isBlob).map(({ bytes }) => digestBlob(bytes));
    const parts = stored.filter((each) => !isBlob(each)).map(({ bytes }) => digestBlob(bytes));
    const lacking = async () => [
      ...(await client.missing(blobs, { copiesMin: 3 })),
      ...(await client.missing(parts, { copiesMin: 3, asParts: true })),
    ];
    await expect
      .poll(lacking)
      .toEqual([])
      .finally(() => client.close());

    await store(harmed, repeated);
    await expect.poll(async () => (await cairn(harmed, 'gc', '--accept-loss')).code).toBe(0);
    await expect.poll(async () => (await cairn(other, 'status')).code).toBe(0);
    await expect.poll(() => unreadable(urlOf(harmed), stored)).toEqual([]);
  });
});

/** Removes files from `large/`, and leaves its directories. A server notices that only when it looks for one of them. */
async function removeFiles(data: string, hash = ''): Promise<void> {
  for (const path of await readdir(data, { recursive: true })) {
    if (/^large\/..\/./.test(path) && path.includes(hash)) await rm(join(data, path));
  }
}
