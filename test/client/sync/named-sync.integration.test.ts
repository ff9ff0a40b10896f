// Named syncs whose blobs are deleted concurrently, or whose server crashes.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { NamedTreeClient } from '../../../src/client/services/named-tree-client.js';
import { syncWithName } from '../../../src/client/sync/named-sync.js';
import { SyncReader } from '../../../src/client/sync/sync-reader.js';
import { type SyncDeps, syncDirectory } from '../../../src/client/sync/sync-run.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { all } from '../../support/content/trees.js';
import { freePorts } from '../../support/network/free-ports.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const directory = suiteDirectory('named-sync');
const store = new MemoryStore();
let served: Served;
let client: CairnClient;
const reader = new SyncReader();

beforeAll(async () => {
  served = await serve(store);
  client = connect(served.url);
});

afterAll(async () => {
  await reader.close();
  client.close();
  await served.server.close();
});

/** A directory with these files, each with its name as its content. */
function partsOf(name: string, files: readonly string[], over = client): SyncDeps {
  const path = join(directory, name);
  mkdirSync(path, { recursive: true });
  for (const file of files) writeFileSync(join(path, file), file);
  return {
    client: over,
    clock: systemClock,
    signal: new AbortController().signal,
    reader,
    directory: path,
    memory: undefined,
    excludes: undefined,
    onWarning: () => {},
    expect: () => {},
    advance: () => {},
    onProblem: (problem) => expect.unreachable(problem),
    onChanged: (changed) => expect.unreachable(changed),
  };
}

/** Runs a callback once, just before a tree is named. */
async function beforeNaming<T>(intrude: () => Promise<unknown>, work: () => Promise<T>): Promise<[T, number]> {
  const { replace } = NamedTreeClient.prototype;
  const naming = vi.spyOn(NamedTreeClient.prototype, 'replace').mockImplementationOnce(async function (
    this: NamedTreeClient,
    ...args
  ) {
    await intrude();
    return replace.apply(this, args);
  });
  try {
    return [await work(), naming.mock.calls.length];
  } finally {
    naming.mockRestore();
  }
}

const hashOf = (content: string) => digestBlob(Buffer.from(content)).hash;

it('uploads blobs again that are missing when the tree is named', async () => {
  const deps = partsOf('deleted', ['file']);
  const [{ result, named }, namings] = await beforeNaming(
    () => client.delete([hashOf('file')]),
    () => syncWithName(deps, 'deleted', undefined),
  );
  expect(named).toMatchObject({ name: 'deleted', version: 1, tree: result.tree });
  expect((await client.checkTree(result.tree, { asParts: true })).complete).toBe(true);
  expect(namings).toBe(2);
  expect((await syncWithName(deps, 'deleted', result.tree)).named).toBeUndefined();
});

it('collects the blobs of a removed name, but holds those of a sync in progress', async () => {
  const retention = await client.retention();
  const before = await store.usage();
  const itself = await client.put(Buffer.from('itself'));
  await syncWithName(partsOf('first', ['alone', 'itself', 'shared']), 'first', undefined);
  const names = await client.namedTrees();
  const [{ result }, namings] = await beforeNaming(
    async () => {
      await names.delete('first');
      await all(retention.collect());
    },
    () => syncWithName(partsOf('second', ['other', 'shared']), 'second', undefined),
  );
  expect(namings).toBe(1);
  expect((await client.checkTree(result.tree, { asParts: true })).complete).toBe(true);
  // The other sync's hold also covers unrelated blobs that hash to the same cell.
  await all(retention.collect());
  const there = await client.stat(['alone', 'itself', 'shared', 'other'].map(hashOf));
  expect(there.map((stat) => stat !== undefined)).toEqual([false, true, true, true]);
  await names.delete('second');
  await all(retention.collect());
  expect(await store.usage()).toEqual({ blobs: before.blobs + 1, bytes: before.bytes + itself.digest.size });
});

it('stores standalone blobs without a name, even if they were collectable', async () => {
  const deps = partsOf('both', ['a', 'b']);
  const { result } = await syncWithName(deps, 'both', undefined);
  expect(await syncDirectory(deps)).toMatchObject({ tree: result.tree, blobsUploaded: 0 });
  await (await client.namedTrees()).delete('both');
  await all((await client.retention()).collect());
  expect((await client.checkTree(result.tree)).complete).toBe(true);
});

it('resumes after a server crash before the naming, and collects afterwards', async () => {
  const [port] = await freePorts(1);
  const args = ['--data', join(directory, 'data'), '--listen', `127.0.0.1:${port}`];
  let server = await startCairnServer(args);
  const { url } = server;
  const own = connect(url);
  try {
    const [{ result, named }, namings] = await beforeNaming(
      async () => {
        await server.stop('SIGKILL');
        server = await startCairnServer(args);
        await all((await own.retention()).collect());
      },
      () => syncWithName(partsOf('killed', ['a', 'b'], own), 'killed', undefined),
    );
    expect(namings).toBe(2);
    expect(named).toMatchObject({ tree: result.tree, version: 1 });
    expect((await own.checkTree(result.tree, { asParts: true })).complete).toBe(true);
  } finally {
    own.close();
    await server.stop();
  }
});
