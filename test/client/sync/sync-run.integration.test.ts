// One sync run against a server with injected failures.

import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import type { PutItem, PutManyOptions, PutPack, PutSummary } from '../../../src/client/blobs/put-many.js';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import { CairnClient } from '../../../src/client/cairn-client.js';
import { openNodeTransport } from '../../../src/client/node-transport.js';
import { StatCache } from '../../../src/client/sync/stat-cache.js';
import { Excludes } from '../../../src/client/sync/sync-excludes.js';
import { SyncReader } from '../../../src/client/sync/sync-reader.js';
import {
  doubtfulFilesCountMax,
  type SyncDeps,
  type SyncResult,
  syncDirectory,
} from '../../../src/client/sync/sync-run.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { all } from '../../support/content/trees.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

/** A client whose putMany can fail after consuming its source. */
class FailingClient extends CairnClient {
  failsAfterRead = false;
  beforePut: () => void = () => {};
  /** The items of each call. */
  readonly puts: string[][] = [];

  override async putMany<Item extends PutItem, Pack extends PutPack = never>(
    items: Iterable<Item | Pack> | AsyncIterable<Item | Pack>,
    options?: PutManyOptions<Item, Pack>,
  ): Promise<PutSummary> {
    if (!this.failsAfterRead) {
      const taken: (Item | Pack)[] = [];
      for await (const item of items) taken.push(item);
      this.beforePut();
      const digests = taken.flatMap((put) => ('pack' in put ? put.pack.digests : [put.digest]));
      this.puts.push(digests.map(({ hash }) => hashHex(hash)));
      return super.putMany(taken, options);
    }
    for await (const _ of items);
    throw new CairnError('unavailable', 'server unavailable');
  }
}

let folder: string;
let directory: string;
let store: MemoryStore;
let served: Served;
let client: FailingClient;
let reader: SyncReader;
let problems: string[];
let changed: string[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'cairn-sync-run-'));
  directory = mkdtempSync(join(folder, 'tree-'));
  store = new MemoryStore();
  served = await serve(store);
  client = new FailingClient(openNodeTransport(served.url));
  reader = new SyncReader();
  problems = [];
  changed = [];
});

afterEach(async () => {
  await reader.close();
  client.close();
  await served.server.close();
  rmSync(folder, { recursive: true, force: true });
});

function run(changes: Partial<SyncDeps> = {}): Promise<SyncResult> {
  return syncDirectory({
    client,
    clock: systemClock,
    signal: new AbortController().signal,
    reader,
    directory,
    memory: join(folder, 'memory'),
    writeDelay: () => 0,
    excludes: undefined,
    onProblem: (path, error) => problems.push(`${path}: ${error.message}`),
    onWarning: () => {},
    onChanged: (path) => changed.push(path),
    expect: () => {},
    advance: () => {},
    ...changes,
  });
}

async function itemsOf(tree: BlobHash): Promise<TreeItem[]> {
  return all((await TreeReader.open(treeSource(client), tree)).items());
}

async function pathsOf(tree: BlobHash): Promise<string[]> {
  return (await itemsOf(tree)).map(({ path }) => path);
}

describe('syncDirectory', () => {
  it('caches its progress on failure, and keeps the unvisited entries', async () => {
    for (let i = 0; i < 10; i++) writeFileSync(join(directory, `file ${i}`), `${i}`);
    await sleep(250);
    client.failsAfterRead = true;
    await expect(run()).rejects.toMatchObject({ code: 'unavailable' });
    expect(StatCache.read(join(folder, 'memory'), directory)).toMatchObject({ count: 10, tree: undefined });
    client.failsAfterRead = false;
    expect(await run()).toMatchObject({ files: 10, filesRead: 0, blobsUploaded: 11 });
    expect(StatCache.read(join(folder, 'memory'), directory)!.tree).toBeDefined();
  });

  it('keeps the cache unchanged if it fails before reading anything', async () => {
    writeFileSync(join(directory, 'file'), 'file');
    await sleep(250);
    const { tree } = await run();
    client.failsAfterRead = true;
    await expect(run()).rejects.toMatchObject({ code: 'unavailable' });
    expect(StatCache.read(join(folder, 'memory'), directory)!.tree).toEqual(tree);
  });

  it('rereads a file that changed between hashing and upload', async () => {
    const path = join(directory, 'large');
    writeFileSync(path, new Uint8Array(200_000).fill(1));
    writeFileSync(join(directory, 'small'), 'small');
    let changes = 0;
    client.beforePut = () => {
      if (changes++ === 0) writeFileSync(path, new Uint8Array(200_001).fill(2));
    };
    const result = await run();
    expect(result).toMatchObject({ files: 2, bytes: 200_006, problems: 0 });
    expect((await client.checkTree(result.tree)).complete).toBe(true);
  });

  it('stores a copy of a constantly changing file, and skips a deleted one', async () => {
    const path = join(directory, 'large');
    writeFileSync(path, new Uint8Array(200_000), { mode: 0o755 });
    writeFileSync(join(directory, 'small'), 'small');
    let changes = 0;
    client.beforePut = () => {
      writeFileSync(path, new Uint8Array(200_000).fill(++changes));
      utimesSync(path, 0, 1.5);
    };
    const result = await run({ times: true });
    expect((await itemsOf(result.tree))[0]).toMatchObject({ path: 'large', modifiedAt: 1500 });
    expect(result).toMatchObject({ files: 2, problems: 0 });
    expect(changed).toEqual(['large']);
    expect((await client.checkTree(result.tree)).complete).toBe(true);
    client.beforePut = () => rmSync(path, { force: true });
    expect(await run()).toMatchObject({ files: 1, problems: 1 });
    expect(problems[0]).toMatch(/^large: cannot read .*ENOENT/);
    expect(await run()).toMatchObject({ files: 1, problems: 0 });
  });

  it('stores a growing file as it was when hashed', async () => {
    const path = join(directory, 'log');
    writeFileSync(path, new Uint8Array(200_000));
    client.beforePut = () => appendFileSync(path, 'more');
    const result = await run();
    expect(result).toMatchObject({ files: 1, bytes: 200_000, problems: 0 });
    expect((await client.checkTree(result.tree)).complete).toBe(true);
  });

  describe('with a file that changes while it is read', () => {
    const path = () => join(directory, 'large');
    /** Runs with a writer that acts after each read of the file, before the sync compares its attributes. */
    async function runBeside(write: () => void, changes?: Partial<SyncDeps>): Promise<SyncResult> {
      const read = reader.read.bind(reader);
      const reading = vi.spyOn(reader, 'read').mockImplementation(async function* (...request) {
        for await (const batch of read(...request)) {
          if (batch.outcomes.length > 0) write();
          yield { ...batch, outcomes: batch.outcomes.map((outcome) => ({ ...outcome, hasChanged: true })) };
        }
      });
      return run(changes).finally(() => reading.mockRestore());
    }
    const rewrite = () => writeFileSync(path(), randomBytes(200_000), { flag: 'r+' });
    const append = () => appendFileSync(path(), 'more');
    beforeEach(() => writeFileSync(path(), new Uint8Array(200_000)));

    it('marks one that is rewritten in place, until it is read undisturbed', async () => {
      expect((await runBeside(rewrite)).changedPaths).toEqual(['large']);
      expect((await run()).changedPaths).toEqual([]);
    });

    it('does not mark one that has only grown', async () => {
      await run();
      append();
      expect(await runBeside(append)).toMatchObject({ bytes: 200_004, changedPaths: [] });
      expect(changed).toEqual(['large']);
    });

    it('marks one that was truncated, and grows again', async () => {
      await run();
      writeFileSync(path(), new Uint8Array(100_000));
      expect((await runBeside(append)).changedPaths).toEqual(['large']);
    });

    it('keeps the mark while the rewrite goes on', async () => {
      await run();
      append();
      expect((await runBeside(append, { unfinishedPaths: new Set(['large']) })).changedPaths).toEqual(['large']);
    });

    it('marks a large one that was truncated, if its writer has only paused', async () => {
      for (const [goOn, changedPaths] of [
        [append, ['large']],
        [() => {}, []],
      ] as const) {
        writeFileSync(path(), new Uint8Array(2 ** 20));
        await run();
        writeFileSync(path(), 'begun');
        const now = () => statSync(path()).mtimeMs;
        const after: Clock['after'] = (_, wake) => systemClock.after(0, () => [goOn(), wake()]);
        const clock = { now, after, monotonic: () => systemClock.monotonic() };
        expect((await run({ clock })).changedPaths).toEqual(changedPaths);
      }
    });

    it('keeps the mark while a watch carries the file over', async () => {
      const { tree, changedPaths } = await runBeside(rewrite);
      const resting = { last: tree, lastChangedPaths: changedPaths, keepsUnread: true, isResting: () => true };
      expect(await run(resting)).toMatchObject({ tree, changedPaths: ['large'] });
    });
  });

  it('uploads files before nodes, and the root last', async () => {
    for (let i = 0; i < 500; i++) writeFileSync(join(directory, `file ${i}`), `${i}`);
    const { tree } = await run();
    const [files, nodes, root] = client.puts.filter(({ length }) => length > 0);
    expect(files).toHaveLength(500);
    expect(nodes!.length).toBeGreaterThan(1);
    expect(root).toEqual([hashHex(tree)]);
  });

  it('rereads files with unreliable timestamps', async () => {
    writeFileSync(join(directory, 'file'), 'file');
    await sleep(250);
    const writeDelay = () => 3_600_000;
    for (const _ of [1, 2, 3]) expect(await run({ writeDelay })).toMatchObject({ filesRead: 1 });
  });

  it.runIf(process.platform === 'linux')('forces writeback if many files have unreliable timestamps', async () => {
    const count = doubtfulFilesCountMax + 1;
    for (let i = 0; i < count; i++) writeFileSync(join(directory, `file ${i}`), '');
    await sleep(250);
    const writeDelay = () => 3_600_000;
    for (const _ of [1, 2]) expect(await run({ writeDelay })).toMatchObject({ filesRead: count });
    // A busy disk may need several attempts.
    await expect.poll(async () => (await run({ writeDelay })).filesRead).toBe(0);
  });

  it('uploads nothing if the server has the cached tree, and checks everything otherwise', async () => {
    for (let i = 0; i < 20; i++) writeFileSync(join(directory, `file ${i}`), `${i}`);
    await sleep(250);
    const { tree } = await run();
    client.puts.length = 0;
    expect(await run()).toMatchObject({ tree, blobsMissing: 0, filesRead: 0 });
    expect(client.puts.flat()).toEqual([]);
    await client.delete([digestBlob(Buffer.from('7')).hash]);
    expect(await run()).toMatchObject({ tree, blobsMissing: 1, blobsUploaded: 1, filesRead: 0 });
    expect(client.puts.flat()).toHaveLength(21);
    // A file deleted both locally and on the server is omitted from the tree.
    await client.delete([digestBlob(Buffer.from('7')).hash]);
    rmSync(join(directory, 'file 7'));
    const without7 = await run();
    expect(without7).toMatchObject({ files: 19, problems: 0 });
    // The remaining files are unchanged and on the server.
    rmSync(join(directory, 'file 9'));
    const without9 = await run();
    expect(without9).toMatchObject({ files: 18, filesRead: 0, blobsUploaded: 1 });
    expect(without9.tree).not.toEqual(without7.tree);
  });

  it('carries over unreadable entries in a watch, but not deleted ones', async () => {
    for (const path of ['d', 'd-e']) mkdirSync(join(directory, path));
    for (const path of ['a', 'b', 'd/x', 'd/y', 'd-e/z']) writeFileSync(join(directory, path), path);
    const { tree: last } = await run();
    /** Changes their type after the directory was listed, so that reading them fails. */
    const spoil = (path: string) => {
      if (path !== 'a' && path !== 'd') return false;
      rmSync(join(directory, path), { recursive: true });
      symlinkSync('b', join(directory, path));
      return false;
    };
    writeFileSync(join(directory, 'b'), 'changed');
    const kept = await run({
      excludes: Object.assign(new Excludes([]), { isExcluded: spoil }),
      keepsUnread: true,
      last,
      memory: undefined,
    });
    expect(kept).toMatchObject({ files: 5, problems: 2 });
    expect((await client.checkTree(kept.tree)).complete).toBe(true);
    expect(await pathsOf(kept.tree)).toEqual(['a', 'b', 'd-e/z', 'd/x', 'd/y']);

    for (const path of ['a', 'd']) rmSync(join(directory, path));
    for (const path of ['a', 'd']) writeFileSync(join(directory, path), path);
    const remove = (path: string) => {
      if (path === 'a') rmSync(join(directory, path));
      return false;
    };
    problems = [];
    const without = await run({
      excludes: Object.assign(new Excludes([]), { isExcluded: remove }),
      keepsUnread: true,
      last: kept.tree,
      memory: undefined,
    });
    expect(await pathsOf(without.tree)).toEqual(['b', 'd', 'd-e/z']);
    expect(problems).toEqual([]);
  });

  it('carries over a throttled file from the last tree', async () => {
    for (const path of ['log', 'page']) writeFileSync(join(directory, path), path);
    const { tree: last } = await run({ times: true });
    for (const path of ['log', 'page']) writeFileSync(join(directory, path), `${path}, changed`);
    const isResting = (path: string) => path === 'log';
    const rested = await run({ isResting, keepsUnread: true, last });
    expect(rested).toMatchObject({ files: 2, bytes: 'log'.length + 'page, changed'.length, problems: 0 });
    expect(await itemsOf(rested.tree)).toMatchObject([{ modifiedAt: undefined }, { modifiedAt: undefined }]);
    expect((await run({ isResting, keepsUnread: true })).bytes).toBe('log, changed'.length + 'page, changed'.length);
  });

  it('carries over a file that a named sync has stored as collectable', async () => {
    writeFileSync(join(directory, 'log'), 'log');
    const { tree: last } = await run({ asParts: true });
    appendFileSync(join(directory, 'log'), ', changed');
    expect((await run({ asParts: true, isResting: () => true, keepsUnread: true, last })).tree).toEqual(last);
  });

  it('fails instead of leaving out a file that a cluster could not replicate', async () => {
    writeFileSync(join(directory, 'large'), new Uint8Array(200_000));
    const write = store.write.bind(store);
    store.write = async (source, options) => {
      if (options?.expect?.size !== 200_000) return write(source, options);
      throw new CairnError('too_few_replicas', 'two nodes are down');
    };
    await expect(run()).rejects.toThrow('two nodes are down');
  });

  it('distinguishes trees with and without times, in either order', async () => {
    for (const path of ['a', 'b']) writeFileSync(join(directory, path), path);
    utimesSync(join(directory, 'a'), 0, 1.5);
    const timesOf = async (tree: BlobHash) =>
      (await itemsOf(tree)).map((item) => 'modifiedAt' in item && item.modifiedAt);
    await sleep(250);
    const [plain, dated] = [await run(), await run({ times: true })];
    expect(await timesOf(plain.tree)).toEqual([undefined, undefined]);
    expect(await timesOf(dated.tree)).toEqual([1500, expect.any(Number)]);
    for (const times of [true, false, false, true]) {
      const want = { tree: (times ? dated : plain).tree, filesRead: 0, blobsUploaded: 0 };
      expect(await run({ times })).toMatchObject(want);
      expect(await run({ times, memory: undefined })).toMatchObject({ ...want, filesRead: 2 });
    }
    for (const seconds of [2.5, 3.5]) {
      utimesSync(join(directory, 'a'), 0, seconds);
      expect(await timesOf((await run({ times: true })).tree)).toEqual([1000 * seconds, expect.any(Number)]);
    }
    expect((await run()).tree).toEqual(plain.tree);
  });

  it('reports uploads in a dry run, without uploading or caching', async () => {
    writeFileSync(join(directory, 'known'), 'known');
    await run({ memory: undefined });
    writeFileSync(join(directory, 'small'), 'small');
    writeFileSync(join(directory, 'large'), new Uint8Array(200_000));
    const before = client.puts.length;
    const uploads: [string, number][] = [];
    const result = await run({ onPreview: (path, bytes) => uploads.push([path, bytes]) });
    expect(uploads.sort()).toEqual([
      ['large', 200_000],
      ['small', 5],
    ]);
    expect(client.puts).toHaveLength(before);
    expect(existsSync(join(folder, 'memory'))).toBe(false);
    expect(await run()).toEqual(result);
  });

  it('stops when aborted', async () => {
    for (let i = 0; i < 100; i++) writeFileSync(join(directory, `file ${i}`), `${i}`);
    const stopping = new AbortController();
    client.beforePut = () => stopping.abort();
    await expect(run({ signal: stopping.signal })).rejects.toMatchObject({ code: 'canceled' });
  });
});
