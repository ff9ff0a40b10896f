import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { prefixRange } from '../../../src/meta/keys.js';
import { streamNoSpaceRetryMilliseconds } from '../../../src/names/stream/live-streams.js';
import { streamKeys } from '../../../src/names/stream/stream-rows.js';
import { NewBlobs } from '../../../src/store/gc/new-blobs.js';
import { liveStreamsSuite } from '../../conformance/live-streams.js';
import { openMemoryKv, openRetained } from '../../support/servers/retained.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';

liveStreamsSuite('rows in memory', openMemoryKv);

const never = new AbortController().signal;
const record = (text: string) => ({ timestamp: 0, isMetadata: false, bytes: Buffer.from(text) });

it('stays in pieces and reports it while the disk lacks space for the merged blob', async () => {
  const clock = new ManualClock();
  const { streamsOf } = await openRetained({ clock });
  let freeBytes = 4;
  const streams = await streamsOf('n0', { diskSpace: async () => ({ totalBytes: 100, freeBytes }) });
  await streams.append('cam', [record('1234')]);
  const stopped = await streams.stop('cam');
  await expect(streams.settled(stopped, never)).rejects.toMatchObject({ code: 'no_space' });
  const pieces: Uint8Array[] = [];
  for await (const bytes of streams.bytes(stopped, { start: 0 }, never)) pieces.push(bytes);
  expect(Buffer.concat(pieces).toString()).toBe('1234');
  freeBytes = 100;
  clock.advance(streamNoSpaceRetryMilliseconds);
  await expect.poll(async () => (await streams.find('cam')).blob).toBeDefined();
  await streams.close();
});

it('drops an append whose caller leaves while it waits for another', async () => {
  const streams = await (await openRetained()).streamsOf('n0');
  const leaving = new AbortController();
  const first = streams.append('log', [record('one')]);
  const second = streams.append('log', [record('two')], { signal: leaving.signal });
  leaving.abort();
  await expect(second).rejects.toMatchObject({ code: 'canceled' });
  await first;
  expect((await streams.status(await streams.find('log'))).size).toBe(3);
  await streams.close();
});

it('writes a piece again that was deleted before its commit', async () => {
  const streams = await (await openRetained()).streamsOf('n0');
  const refuseDeleted = vi.spyOn(NewBlobs.prototype, 'refuseDeleted');
  const write = vi.spyOn(NewBlobs.prototype, 'write');
  onTestFinished(() => void vi.restoreAllMocks());
  refuseDeleted.mockRejectedValueOnce(new CairnError('conflict', 'deleted during the write'));
  expect(await streams.append('log', [record('one')])).toMatchObject({ end: 3 });
  expect(write).toHaveBeenCalledTimes(2);
  await streams.close();
});

it('reports its size to a caller that looked it up before it ended', async () => {
  const { streamsOf } = await openRetained();
  const streams = await streamsOf('n0');
  await streams.append('cam', [record('1234')]);
  const live = await streams.find('cam');
  await streams.settled(await streams.stop('cam'), never);
  await streams.close();
  expect(await streams.rangesFromNow(live)).toEqual([{ start: 4 }]);
  expect((await streams.status(live)).size).toBe(4);
});

it('is not reported as damaged by a node that has not yet seen its removal', async () => {
  const { streamsOf, kv } = await openRetained();
  const streams = await streamsOf('n0');
  await streams.append('cam', [record('1234')]);
  const rows = await FollowedRows.open({ kv, clock: systemClock, prefix: streamKeys.tailsPrefix, onFailed: () => {} });
  await rows.close();
  const other = await streamsOf('n1', { rows });
  const stream = await other.find('cam');
  await streams.remove('cam');
  await expect.poll(() => kv.count(prefixRange(streamKeys.allPieces()))).toBe(0);
  await expect(other.bytes(stream, { start: 0 }, never).next()).rejects.toMatchObject({ code: 'not_found' });
  await streams.close();
  await other.close();
});

it('is not confused with a later stream under the same key', async () => {
  const { streamsOf } = await openRetained();
  const streams = await streamsOf('n0');
  await streams.append('cam', [record('1')]);
  const stopped = await streams.stop('cam');
  await streams.remove('cam');
  await streams.append('cam', [record('2')]);
  await expect(streams.settled(stopped, never)).rejects.toMatchObject({ code: 'not_found' });
  await streams.close();
});

it('starts with one transaction, and stores the next piece while committing the previous one', async () => {
  const kv = await openMemoryKv();
  const { plain, streamsOf } = await openRetained({ kv });
  const streams = await streamsOf('n0');
  const original = kv.txn.bind(kv);
  const txn = vi.spyOn(kv, 'txn');
  const writer = await streams.publish('cam');
  expect(txn).toHaveBeenCalledTimes(1);

  let commit = () => {};
  const committing = new Promise<void>((resolve) => {
    commit = resolve;
  });
  txn.mockImplementation(async (request) => {
    await committing;
    return original(request);
  });
  const storedCount = async () => (await plain.usage()).blobs;
  async function* source() {
    yield [record('1')];
    await expect.poll(storedCount).toBe(1);
    yield [record('2')];
    await expect.poll(storedCount).toBe(2);
    commit();
  }
  const taking = writer.takeAll(source());
  const ends: number[] = [];
  for await (const end of writer.ends()) ends.push(end);
  await taking;
  expect(ends).toEqual([1, 2]);
  await streams.close();
});

it('unblocks a publisher whose records will not be stored', async () => {
  const { streamsOf } = await openRetained();
  const streams = await streamsOf('n0');
  const writer = await streams.publish('cam');
  async function* source() {
    for (;;) yield [{ ...record(''), bytes: new Uint8Array(1 << 20) }];
  }
  const taking = writer.takeAll(source());
  await new Promise(setImmediate);
  writer.close();
  await taking;
  await streams.close();
});

/** Calls `beforeWrite` before it stores each piece. */
class SlowStore extends MemoryStore {
  writesCount = 0;
  beforeWrite = async () => {};
  override write: MemoryStore['write'] = async (source, options) => {
    this.writesCount++;
    await this.beforeWrite();
    return super.write(source, options);
  };
}

it('stores each of many concurrent appends once', async () => {
  const plain = new SlowStore();
  const streams = await (await openRetained({ plain })).streamsOf('n0');
  await streams.append('log', []);
  await Promise.all([...'0123456789'].map((digit) => streams.append('log', [record(digit)])));
  expect(plain.writesCount).toBe(10);
  await streams.close();
});

it('lets an append replace a publisher that would win every race', async () => {
  const plain = new SlowStore();
  const streams = await (await openRetained({ plain })).streamsOf('n0');
  const { id } = await streams.publish('log', { publisher: 'busy' });
  // Like a write, a resumption changes the tail unless the publisher has been replaced.
  plain.beforeWrite = async () => void (await streams.publish('log', { id, publisher: 'busy' }).catch(() => {}));
  expect((await streams.append('log', [record('1')])).end).toBe(1);
  await streams.close();
});

it('is removed on condition only while it is unchanged', async () => {
  const clock = new ManualClock();
  const streams = await (await openRetained({ clock })).streamsOf('n0');
  const changedAt = async () => (await streams.status(await streams.find('log'))).changedAt;
  await streams.append('log', [record('1')]);
  for (const change of [
    () => streams.append('log', [record('2')]),
    () => streams.publish('log'),
    () => streams.stop('log'),
  ]) {
    const before = await changedAt();
    clock.advance(1);
    await change();
    await expect(streams.remove('log', before)).rejects.toMatchObject({ code: 'conflict' });
  }
  const ended = await changedAt();
  await streams.settled(await streams.find('log'), never);
  await streams.remove('log', ended);
  expect(await streams.count()).toBe(0);
  await streams.close();
});
