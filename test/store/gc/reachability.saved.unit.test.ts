// Saved marks give the results of a brute-force scan, whatever has happened to the file and the metadata since.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { hashKey } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { replaceFile } from '../../../src/lib/log/replace-file.js';
import { currentRevision } from '../../../src/meta/current-revision.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore, Txn } from '../../../src/meta/kv.js';
import { MarksFile, type MarksFileDeps } from '../../../src/store/gc/marks-file.js';
import {
  MarksSaver,
  marksCheckMilliseconds,
  marksStampMilliseconds,
  savedMarksCountMin,
} from '../../../src/store/gc/marks-saver.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import { emptyDisk } from '../../fault/machine.js';
import { openMemoryKv } from '../../support/servers/retained.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';
import { blobs, hashesIn, TestRoots } from './test-roots.js';

const path = '/data/marks';

class Server {
  fs = emptyDisk(1).fs;
  kv!: KvStore;
  reachability!: Reachability;
  /** Every transaction so far. A prefix of it is a backup. */
  history: Txn[] = [];
  readonly roots = new TestRoots('r/');
  readonly clock = new ManualClock();
  readonly random = seededRandom(1);

  /** Returns a server that has saved the marks of three roots. */
  static async saved(): Promise<Server> {
    const server = new Server();
    await server.fs.makeDirectory('/data');
    await server.restore([]);
    for (const [blob, key] of ['r/a/1', 'r/a/2', 'r/b/1'].entries()) await server.put(key, blob);
    await server.start().check();
    await server.reachability.save();
    return server;
  }

  async restore(backup: readonly Txn[]): Promise<void> {
    this.kv = await openMemoryKv();
    this.history = [];
    const commit = this.kv.txn.bind(this.kv);
    this.kv.txn = (txn) => commit(txn).finally(() => this.history.push(txn));
    for (const txn of backup) await this.kv.txn(txn);
  }

  start(special: Partial<MarksFileDeps> = {}): this {
    const { fs, kv, clock, random } = this;
    const kinds = [new TestRoots('other/'), this.roots];
    const file = new MarksFile({
      fs,
      directory: '/data',
      kv,
      random,
      kinds,
      release: '1',
      verifyMetadata: async () => {},
      onIgnored: () => {},
      ...special,
    });
    this.reachability = new Reachability({ kv, clock, kinds, file });
    return this;
  }

  put(key: string, ...indexes: number[]) {
    const value = Buffer.concat(indexes.map((index) => blobs[index]!));
    return this.kv.txn({ success: [{ kind: 'put', key: textKey(key), value }] });
  }

  remove(key: string) {
    return this.kv.txn({ success: [{ kind: 'delete', range: { start: textKey(key) } }] });
  }

  async compact(): Promise<void> {
    await this.kv.compact(await currentRevision(this.kv));
  }

  async rows(prefix: string) {
    return (await this.kv.range(prefixRange(textKey(prefix)))).items;
  }

  async readFile(): Promise<Buffer> {
    const file = (await this.fs.open(path, 'read'))!;
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0).finally(() => file.close());
    return bytes;
  }

  /** Compares a query with the rows. Returns the roots that it has marked. */
  async check(): Promise<string[]> {
    this.roots.read = [];
    const reachable = new Set((await this.rows('r/')).flatMap(({ value }) => hashesIn(value).map(hashKey)));
    const unreachable = await this.reachability.findUnreachable(blobs);
    expect(unreachable.map(hashKey)).toEqual(blobs.map(hashKey).filter((blob) => !reachable.has(blob)));
    return this.roots.read;
  }
}

itRandom('stays exact across restarts, compactions, restores, and old or damaged files', 5, async (random) => {
  const server = await Server.saved();
  const copies = [await server.readFile()];
  const someKey = () => `r/${random.pick([...'abcd'])}/${random.below(3)}`;
  const change = () =>
    random.chance(0.3) ? server.remove(someKey()) : server.put(someKey(), random.below(blobs.length));
  for (let life = 0; life < 15; life++) {
    const revision = await currentRevision(server.kv);
    if (random.chance(0.3)) await server.restore(server.history.slice(0, -random.between(1, 8)));
    while ((await currentRevision(server.kv)) < revision || random.chance(0.6)) await change();
    if (random.chance(0.4)) await server.compact();
    const copy = Buffer.from(random.pick(copies));
    if (random.chance(0.3)) copy[random.below(copy.length)]! ^= 1;
    if (random.chance(0.3)) await replaceFile(server.fs, path, copy);
    server.roots.meanwhile = async () => void (await change());
    await server.start().reachability.find([]);
    server.roots.meanwhile = async () => {};
    await server.check();
    await change();
    if (random.chance(0.5)) await server.reachability.find([]);
    if (random.chance(0.7)) await server.reachability.save();
    copies.push(await server.readFile());
  }
});

it.each([false, true])('marks only the roots that have changed since the save (compacted: %s)', async (compacts) => {
  const server = await Server.saved();
  expect(await server.start().check()).toEqual([]);
  await server.put('r/c/1', 5);
  await server.remove('r/a/1');
  if (compacts) await server.compact();
  expect(await server.start().check()).toEqual(['r/c/1', 'r/a/2']);
});

it.each<[string, (server: Server) => unknown]>([
  ['another release', (server) => server.start({ release: '2' })],
  ['forget', (server) => server.start().reachability.forget()],
  ['truncation', async (server) => replaceFile(server.start().fs, path, (await server.readFile()).subarray(0, -1))],
  [
    'damage',
    async (server) => replaceFile(server.start().fs, path, (await server.readFile()).fill(1, 100_000, 100_009)),
  ],
  [
    'an import that puts the stamp at the same revision',
    async (server) => {
      const { history } = server;
      await server.restore([history[0]!, ...history.slice(0, -1)]);
      server.start();
    },
  ],
])('marks all roots after %s', async (_, spoil) => {
  const server = await Server.saved();
  await spoil(server);
  expect(await server.check()).toHaveLength(3);
});

it('remembers that a root is unreadable', async () => {
  const server = await Server.saved();
  server.roots.missing = blobs[9];
  await server.put('r/c/1', 9);
  await server.reachability.find([]);
  await server.reachability.save();
  await expect(server.start().check()).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('keeps a usable file if the power fails during a save', async () => {
  for (let at = 0, hasCrashed = true; hasCrashed; at++) {
    const server = await Server.saved();
    await server.put('r/c/1', 5);
    await server.check();
    let left = at;
    server.fs.inject = () => (left-- === 0 ? 'crash' : undefined);
    await server.reachability.save().catch(() => {});
    hasCrashed = server.fs.crashed;
    server.fs = server.fs.crash(at);
    expect(await server.start().check()).not.toContain('r/a/1');
  }
});

it('saves no marks of metadata that is damaged, or is replaced during the save', async () => {
  const server = await Server.saved();
  await server.fs.remove(path);
  await server.start({ verifyMetadata: () => Promise.reject(new CairnError('corrupt', 'damaged')) }).check();
  await expect(server.reachability.save()).rejects.toMatchObject({ code: 'corrupt' });
  expect(await server.fs.list('/data')).toEqual([]);
  await server.start({ verifyMetadata: async () => server.reachability.forget() }).check();
  await server.reachability.save();
  expect(await server.fs.list('/data')).toEqual([]);
});

it('keeps two stamps, and writes none if nothing has changed', async () => {
  const server = await Server.saved();
  for (const changes of [true, true, true, false]) {
    if (changes) await server.put('r/c/1', 5);
    await server.start().check();
    const { length } = server.history;
    await server.reachability.save();
    expect(server.history.length > length).toBe(changes);
  }
  expect(await server.rows('retain/marks/')).toHaveLength(2);
});

/** Adds enough marks to be worth saving, and starts their upkeep. */
async function startSaver(server: Server) {
  for (let row = 0; row < 10; row++) {
    const value = server.random.bytes((32 * savedMarksCountMin) / 10);
    await server.kv.txn({ success: [{ kind: 'put', key: textKey(`r/z/${row}`), value }] });
  }
  const { reachability, clock } = server;
  await reachability.find([]);
  const failures: string[] = [];
  const saver = new MarksSaver({
    reachability,
    clock,
    runExclusive: (work) => work(),
    tasks: tasksOn(clock, (error) => failures.push(errorCode(error))),
  });
  saver.start();
  return { saver, failures };
}

it('drops stale marks and saves the rest in the background, and saves again at shutdown', async () => {
  const server = await Server.saved();
  await server.remove('r/a/1');
  const { saver } = await startSaver(server);
  const { reachability } = server;
  server.clock.advance(marksCheckMilliseconds);
  while ((await server.rows('retain/marks/')).length < 2 || server.clock.waiting === 0) await nextTurn();
  expect(await server.start().check()).toEqual([]);
  await server.put('r/c/1', 5);
  await reachability.find([]);
  await saver.close();
  expect(await server.start().check()).toEqual([]);
  expect(server.clock.waiting).toBe(0);
});

it('shuts down although the metadata does not respond', async () => {
  const server = await Server.saved();
  const { saver, failures } = await startSaver(server);
  server.kv.txn = () => Promise.withResolvers<never>().promise;
  const closing = saver.close();
  server.clock.advance(marksStampMilliseconds);
  await closing;
  expect(failures).toEqual(['canceled']);
});
