// What fsck reports for each kind of damage, and what it leaves unchanged.

import { cp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { formatHash, hashHex } from '../../src/base/digest.js';
import { systemRandom } from '../../src/base/random.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import type { Finding } from '../../src/server/offline/fsck/finding.js';
import { fsck } from '../../src/server/offline/fsck/fsck.js';
import { Outboards, outboardlessBlobBytesMax } from '../../src/store/cas/outboards/outboards.js';
import { shareLeases } from '../../src/store/eviction/leases.js';
import { saveLeases } from '../../src/store/eviction/leases-file.js';
import { fillStore, film, letter, serveDirectory } from '../support/disk/full-store.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn } from '../support/stores/local-store.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const root = suiteDirectory('fsck');
let sound: string;
let data: string;
let count = 0;
let filmId: string;

beforeAll(async () => {
  sound = join(root, 'sound');
  filmId = await fillStore(sound);
});
beforeEach(async () => {
  data = join(root, `data-${count++}`);
  await cp(sound, data, { recursive: true });
});

async function check(repair = false, cutMetadata = false): Promise<Finding[]> {
  const findings: Finding[] = [];
  const progress = { expect: () => {}, advance: () => {} };
  await fsck({ data, repair, cutMetadata, onFinding: (finding) => findings.push(finding), progress });
  return findings;
}

/** Changes the byte at offset `at`, or after the first occurrence of these bytes. */
async function flip(path: string, at: number | Uint8Array): Promise<void> {
  const bytes = await readFile(join(data, path));
  bytes[typeof at === 'number' ? at : bytes.indexOf(at) + 10]! ^= 1;
  await writeFile(join(data, path), bytes);
}

async function content(): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for (const name of await readdir(data, { recursive: true })) {
    const path = join(data, name);
    if ((await stat(path)).isFile()) found.set(name, (await readFile(path)).toString('latin1'));
  }
  return found;
}

const log = 'log/0000000000000001.log';

it('finds nothing in an intact store, even after a kill, and changes nothing', async () => {
  const before = await content();
  expect(await check()).toEqual([]);
  expect(await content()).toEqual(before);
  await rm(join(data, 'table.clean'));
  expect(await check()).toEqual([]);
});

it('reports a damaged blob and its referrer', async () => {
  await flip(log, letter);
  const { hash } = digestBlob(letter);
  expect(await check()).toEqual([
    {
      where: formatHash(hash),
      what: 'the blob is damaged (its bytes are damaged); referenced by "c" of the tree "docs@1"',
      advice: 'store the same bytes again once the server is running',
    },
  ]);
  // Damages the start of its record, so that only the index identifies the blob.
  const bytes = await readFile(join(data, log));
  await flip(log, bytes.indexOf(hash) - 8);
  expect(await check()).toEqual([
    expect.objectContaining({ where: expect.stringContaining(`${log}, bytes `) }),
    expect.objectContaining({ where: formatHash(hash), what: expect.stringMatching(/its record .*"docs@1"$/) }),
  ]);
  const { hash: other } = digestBlob(film.subarray(1));
  const [folder] = (await readdir(join(data, 'large'))).filter((name) =>
    formatHash(other).startsWith(`blake3:${name}`),
  );
  const [name] = await readdir(join(data, 'large', folder!));
  await flip(`large/${folder}/${name}`, 70_000);
  expect(await check()).toContainEqual(
    expect.objectContaining({ where: formatHash(other), what: expect.stringMatching(/block 1 .*not referenced$/) }),
  );
  await rm(join(data, `large/${folder}/${name}`));
  expect(await check()).toContainEqual(
    expect.objectContaining({ where: formatHash(other), what: expect.stringContaining('is missing') }),
  );
});

it('does not report a damaged key record as a blob', async () => {
  const key = digestBlob(Buffer.from('a key')).hash;
  const store = await openStoreIn(data);
  await store.keyRecords.write([{ key, bytes: Buffer.from('its value') }]);
  await store.close();
  expect(await check()).toEqual([]);
  const name = (await readdir(join(data, 'log'))).sort().at(-1)!;
  const bytes = await readFile(join(data, 'log', name));
  // Damages the start of its record, so that only the index identifies it.
  await flip(`log/${name}`, bytes.lastIndexOf(key) - 8);
  expect(await check()).toEqual([expect.objectContaining({ where: expect.stringContaining(name) })]);
});

it('rebuilds derived data with --repair', async () => {
  const [table] = (await readdir(join(data, 'index'))).filter((name) => /\.(log|ldb)$/.test(name));
  await flip(`index/${table}`, 50);
  await flip('table.clean', 100);
  const found = (await check()).map(({ where, isDerived }) => [where, isDerived]);
  expect(found).toEqual([
    ['table.clean', true],
    [`index/${table}`, true],
  ]);
  expect(await check(true)).toHaveLength(2);
  expect(await check()).toEqual([]);
  await flip(log, 20);
  await flip('table.clean', 100);
  expect(await check(true)).toHaveLength(2);
  expect(await check()).toHaveLength(1);
});

it('detects a damaged leases file', async () => {
  await saveLeases(data, shareLeases(60));
  expect(await check()).toEqual([]);
  await flip('promises', 20);
  expect(await check(true)).toEqual([expect.objectContaining({ where: 'promises', isDerived: true })]);
  expect(await check()).toEqual([]);
});

it('detects a damaged outboard', async () => {
  const long = seededRandom(3).bytes(2 * outboardlessBlobBytesMax);
  const { digest } = await serveDirectory(data, async (url) => {
    const client = connect(url);
    return client.put(long).finally(() => client.close());
  });
  const memory = new MemoryStore();
  await memory.write(long);
  const outboards = new Outboards(memory, {
    fs: nodeFileSystem,
    directory: data,
    clock: systemClock,
    random: systemRandom,
  });
  await (await outboards.open(digest)).close();
  await outboards.close();
  expect(await check()).toEqual([]);
  const path = `outboards/${hashHex(digest.hash)}`;
  await flip(path, 5000);
  expect(await check(true)).toEqual([expect.objectContaining({ where: path, isDerived: true })]);
  expect(await check()).toEqual([]);
});

it('detects a damaged index', async () => {
  await writeFile(join(data, 'index/DAMAGED'), '');
  expect(await check(true)).toEqual([expect.objectContaining({ where: 'index', isDerived: true })]);
  expect(await check()).toEqual([]);
});

it('detects an index that does not match the log', async () => {
  const later = join(root, 'later');
  await cp(data, later, { recursive: true });
  await serveDirectory(later, async (url) => {
    const client = connect(url);
    await client.put(letter.subarray(1));
    client.close();
  });
  await rm(join(data, 'index'), { recursive: true });
  await cp(join(later, 'index'), join(data, 'index'), { recursive: true });
  expect(await check()).toEqual([expect.objectContaining({ where: 'index', isDerived: true })]);
});

it('truncates the metadata before a damaged record with --cut-metadata', async () => {
  const [name] = (await readdir(join(data, 'meta'))).filter((each) => each.endsWith('.log'));
  await flip(`meta/${name}`, Buffer.from('"later"'));
  await expect(serveDirectory(data, async () => {})).rejects.toMatchObject({ code: 'corrupt' });
  const damaged = expect.objectContaining({ where: `meta/${name}` });
  expect(await check()).toEqual([damaged]);
  expect(await check(false, true)).toEqual([
    damaged,
    expect.objectContaining({ where: 'metadata-known', what: expect.stringContaining('rolled back') }),
  ]);
  await serveDirectory(data, async (url) => {
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    expect(Buffer.compare(await files.download(filmId), film.subarray(100))).toBe(0);
    files.close();
  });
});

it('refuses a directory in use, and one without a store', async () => {
  await serveDirectory(data, async () => {
    await expect(check()).rejects.toMatchObject({ code: 'failed_precondition' });
  });
  data = join(root, 'nothing');
  await expect(check()).rejects.toMatchObject({ code: 'not_found' });
});
