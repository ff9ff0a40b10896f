// Counts the work of calls on named files. The metadata is behind a thread channel, as it is with Raft.

import { MessageChannel } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import type { RowReader } from '../../../src/meta/row-db.js';
import { fileRoots } from '../../../src/names/file/file-roots.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { type KvService, kvProxy, kvService } from '../../../src/server/threads/kv-proxy.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { type ServedFiles, withFiles } from '../../support/servers/file-service.js';
import { seededRandom } from '../../support/simulation/random.js';

/** A message has a reply. With LevelDB, each scan step, read of a snapshot and sync wakes the thread pool. */
const noWork = { messages: 0, reads: 0, rowsRead: 0, syncs: 0, rowsWritten: 0 };

type Count = (call: () => Promise<unknown>) => Promise<typeof noWork>;

async function withCounts(body: (served: ServedFiles, count: Count) => Promise<void>): Promise<void> {
  let work = { ...noWork };
  const noteRead = <Row>(rows: Row[]) => {
    if (rows.length > 0) work.reads++;
    work.rowsRead += rows.length;
    return rows;
  };
  const counted = (reader: RowReader): RowReader => ({
    getMany: (keys) => reader.getMany(keys).then(noteRead),
    cursor(bounds, options) {
      const { next, close } = reader.cursor(bounds, options);
      return { next: (count) => next(count).then(noteRead), close };
    },
  });
  const db = new MemoryRowDb();
  const close = async () => {};
  const state = await KvState.open({
    ...counted(db),
    snapshot: async () => ({ ...counted(await db.snapshot()), close }),
    write(changes) {
      work.syncs++;
      work.rowsWritten += changes.length;
      return db.write(changes);
    },
    close,
  });
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  new Channel<{ kv: KvService }, unknown>(port1).expose('kv', kvService(new LevelKv(state, 'test')));
  const kv = { ...kvProxy(new Channel<unknown, { kv: KvService }>(port2).proxy('kv')), close };
  const posted = vi.spyOn(port2, 'postMessage');
  const count: Count = async (call) => {
    await kv.status();
    work = { ...noWork };
    posted.mockClear();
    await call();
    return { ...work, messages: posted.mock.calls.length };
  };
  await withFiles((served) => body(served, count), { kv, random: seededRandom(1) });
}

const namesOf = (length: number) => Array.from({ length }, (_, index) => `file ${index}`);
const put = ({ files }: ServedFiles, name: string) => files.upload(name, Buffer.from(name));

it('puts and deletes a lone file with one sync each', () =>
  withCounts(async (served, count) => {
    const written = { messages: 3, syncs: 1, rowsWritten: 13 };
    expect(await count(() => put(served, 'a'))).toEqual({ ...written, reads: 3, rowsRead: 7 });
    expect(await count(() => served.files.deleteByName('a'))).toEqual({ ...written, reads: 5, rowsRead: 8 });
  }));

it('deletes in one transaction the files that were put in one', () =>
  withCounts(async (served, count) => {
    await Promise.all(namesOf(16).map((name) => put(served, name)));
    const work = await count(() => Promise.all(namesOf(16).map((name) => served.files.deleteByName(name))));
    expect(work).toEqual({ messages: 3, reads: 35, rowsRead: 83, syncs: 1, rowsWritten: 148 });
  }));

it('lists 100 files with three reads', () =>
  withCounts(async (served, count) => {
    await Promise.all(namesOf(120).map((name) => put(served, name)));
    const work = await count(() => served.files.listAfter({ after: '', pageSize: 100 }));
    expect(work).toEqual({ ...noWork, messages: 1, reads: 3, rowsRead: 201 });
  }));

it('finds the garbage of 100 deleted files without a message or a read for each', () =>
  withCounts(async (served, count) => {
    const { kv, store } = served.deps;
    const clock = { ...served.deps.clock, after: () => () => {} };
    const reachability = new Reachability({ kv, clock, kinds: [fileRoots({ kv, store })] });
    await reachability.findUnreachable([]);
    const stored = [];
    for (const name of namesOf(100)) stored.push(await put(served, name));
    for (const { name } of stored) await served.files.deleteByName(name);
    const manifests = stored.map(({ manifest }) => manifest);
    const work = await count(async () => expect(await reachability.findUnreachable(manifests)).toEqual(manifests));
    expect(work).toEqual({ ...noWork, messages: 6, reads: 13, rowsRead: 1376 });
  }));
