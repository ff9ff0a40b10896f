// The conformance suite for live streams on any metadata engine. Several nodes share the engine, and reads are checked
// against the list of published records.

import { afterEach, describe, expect, it } from 'vitest';
import { hashesEqual } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import type { KvStore } from '../../src/meta/kv.js';
import type { LiveStreams, StreamRange } from '../../src/names/stream/live-streams.js';
import type { PlacedRecord } from '../../src/names/stream/stream-reader.js';
import type { StreamRecord } from '../../src/names/stream/stream-record.js';
import { streamKeys } from '../../src/names/stream/stream-rows.js';
import type { StreamWriter } from '../../src/names/stream/stream-writer.js';
import { openRetained } from '../support/servers/retained.js';
import { itRandom } from '../support/simulation/it-random.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const opened: LiveStreams[] = [];

async function openOver(kv: KvStore, count = 1, plain = new MemoryStore()) {
  const retained = await openRetained({ kv, plain });
  const nodes = await Promise.all(Array.from({ length: count }, (_, i) => retained.streamsOf(`n${i}`)));
  opened.push(...nodes);
  return { ...retained, nodes, streams: nodes[0]! };
}

/** One signal per reader, as in a server: Node warns about more than ten listeners on one signal. */
const never = () => new AbortController().signal;
const record = (text: string, timestamp = 0, isMetadata = false): StreamRecord => ({
  timestamp,
  isMetadata,
  bytes: Buffer.from(text),
});
const shown = ({ bytes, timestamp, isMetadata, offset }: PlacedRecord) =>
  `${offset}${isMetadata ? '!' : ':'}${Buffer.from(bytes)}@${timestamp}`;

async function recordsOf(streams: LiveStreams, key: string, part: StreamRange = { start: 0 }): Promise<string[]> {
  const all: string[] = [];
  for await (const some of streams.records(await streams.find(key), part, never())) all.push(...some.map(shown));
  return all;
}

async function textOf(streams: LiveStreams, key: string, part: StreamRange = { start: 0 }): Promise<string> {
  const pieces: Uint8Array[] = [];
  for await (const bytes of streams.bytes(await streams.find(key), part, never())) pieces.push(bytes);
  return Buffer.concat(pieces).toString();
}

/** Appends the records through a writer and waits until they are durable. */
async function write(writer: StreamWriter, ...records: readonly StreamRecord[]): Promise<void> {
  async function* source() {
    yield records;
  }
  const taking = writer.takeAll(source());
  for await (const _end of writer.ends());
  await taking;
}

/** `openKv` opens empty metadata. Slow engines get half the repetitions. */
export function liveStreamsSuite(name: string, openKv: () => Promise<KvStore>, isSlow = false): void {
  const open = async (count?: number, plain?: MemoryStore) => openOver(await openKv(), count, plain);
  describe(`a live stream over ${name}`, () => {
    afterEach(async () => {
      for (const streams of opened.splice(0)) await streams.close();
    });
    tests(open, isSlow ? 1 : 2);
  });
}

function tests(open: (count?: number, plain?: MemoryStore) => ReturnType<typeof openOver>, rounds: number): void {
  it('has its records as they were published, is followed while it grows, and becomes a blob', async () => {
    const { nodes, plain, collector, usage, kv } = await open(2);
    const [publisher, relay] = nodes as [LiveStreams, LiveStreams];
    await publisher.append('a/b', [record('head', 5, true), record('one', 7)], { contentType: 'video/webm' });
    const following = [recordsOf(publisher, 'a/b'), recordsOf(relay, 'a/b', { start: 5 })];
    expect(await textOf(relay, 'a/b', { start: 2, end: 6 })).toBe('adon');
    await publisher.append('a/b', [record('two', -3), record('three', 9)]);
    expect(await publisher.status(await publisher.find('a/b'))).toMatchObject({ size: 15, nodeId: 'n0', readers: 1 });
    await publisher.stop('a/b');
    const want = ['0!head@5', '4:one@7', '7:two@-3', '10:three@9'];
    expect(await Promise.all(following)).toEqual([want, ['5:ne@7', ...want.slice(2)]]);

    const { blob } = await relay.settled(await relay.find('a/b'), never());
    expect(hashesEqual(blob!, digestBlob(Buffer.from('headonetwothree')).hash)).toBe(true);
    await expect.poll(() => kv.count(prefixRange(textKey(streamKeys.tailsPrefix)))).toBe(0);
    await collector.collectAll();
    expect(await plain.usage()).toEqual({ blobs: 1, bytes: 15 });
    expect(await recordsOf(relay, 'a/b')).toEqual(want);
    expect((await usage.measure()).names).toEqual([{ kind: 'stream', name: 'a/b', bytes: 15, aloneBytes: 15 }]);

    await relay.remove('a/b');
    await expect.poll(() => kv.count(prefixRange(textKey('stream/')))).toBe(0);
    await collector.collectAll();
    expect((await plain.usage()).blobs).toBe(0);
  });

  it('gives the latest metadata to readers that join live', async () => {
    const { streams } = await open();
    await streams.append('a', [record('old', 1, true), record('new', 2, true), record('data', 3)]);
    const parts = await streams.rangesFromNow(await streams.find('a'));
    expect(parts).toEqual([{ start: 3, end: 6 }, { start: 10 }]);
    expect(await recordsOf(streams, 'a', parts[0])).toEqual(['3!new@2']);
    const live = recordsOf(streams, 'a', parts[1]);
    await streams.append('a', [record('more', 4)]);
    await streams.stop('a');
    expect(await live).toEqual(['10:more@4']);
    // A finished stream has no live position to join at.
    expect(await textOf(streams, 'a', (await streams.rangesFromNow(await streams.find('a'))).at(-1))).toBe('');
  });

  it('has one publisher: the latest, on any node', async () => {
    const { nodes } = await open(2);
    const first = await nodes[0]!.publish('a');
    const second = await nodes[1]!.publish('a', { id: first.id });
    await expect(write(first, record('lost'))).rejects.toMatchObject({ code: 'conflict' });
    await write(second, record('kept'));
    const third = await nodes[0]!.publish('a');
    expect(third.end).toBe(4);
    await nodes[1]!.stop('a');
    await expect(write(third, record('late'))).rejects.toMatchObject({ code: 'conflict' });
    expect(await textOf(nodes[0]!, 'a')).toBe('kept');
  });

  it('lets a disconnected publisher resume, unless another has written since', async () => {
    const { nodes } = await open(2);
    const [one, other] = nodes as [LiveStreams, LiveStreams];
    const { id } = await one.publish('a', { publisher: 'ann' });
    await write(await other.publish('a', { id, publisher: 'ann' }), record('hers'));
    await one.append('a', [record('mine')]);
    await expect(other.publish('a', { id, publisher: 'ann' })).rejects.toMatchObject({ code: 'conflict' });
    await one.publish('a', { publisher: 'bob' });
    await expect(other.publish('a', { id, publisher: 'ann' })).rejects.toMatchObject({ code: 'conflict' });
    // A publisher that does not know the stream's id starts over.
    expect((await other.publish('a', { publisher: 'ann' })).end).toBe(8);
  });

  it('is stopped by a publisher only while that has not been replaced', async () => {
    const { nodes } = await open(2);
    const [one, other] = nodes as [LiveStreams, LiveStreams];
    const { id } = await one.publish('a', { publisher: 'ann' });
    await other.publish('a', { publisher: 'bob' });
    await expect(one.stop('a', { id, publisher: 'ann' })).rejects.toMatchObject({ code: 'conflict' });
    await other.stop('a', { id, publisher: 'bob' });
    // A retry after a lost response.
    await one.stop('a', { id, publisher: 'bob' });
    await one.remove('a');
    await other.publish('a', { publisher: 'bob' });
    await expect(one.stop('a', { id, publisher: 'bob' })).rejects.toMatchObject({ code: 'conflict' });
    expect((await one.find('a')).over).toBeUndefined();
  });

  it('counts for its key while it is in pieces', async () => {
    const { streams, usage } = await open();
    for (const text of ['one', 'three']) await streams.append('a/b', [record(text)]);
    await streams.append('c', [record('more')]);
    const names = [{ kind: 'stream', name: 'a/b', bytes: 8, aloneBytes: 8 }];
    expect(await usage.measure(undefined, { within: ['a'] })).toEqual({ names, totalBytes: 8 });
    expect((await usage.measure()).totalBytes).toBe(12);
  });

  it('rejects invalid requests without side effects', async () => {
    const { streams } = await open();
    const refused = async (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });
    for (const key of ['', 'a\n', '\ud800', 'x'.repeat(1025)])
      await refused(streams.append(key, []), 'invalid_argument');
    await refused(streams.append('a', [record('ok'), record('')]), 'invalid_argument');
    await refused(streams.append('a', [record('ok', 0.5)]), 'invalid_argument');
    await refused(streams.append('a', [], { contentType: 'a\r\nb' }), 'invalid_argument');
    await refused(streams.append('a', [{ ...record(''), bytes: new Uint8Array(3 << 20) }]), 'too_large');
    await refused(streams.append('a', [], { id: 'unknown' }), 'not_found');
    await refused(streams.publish('a', { publisher: 'x'.repeat(65) }), 'invalid_argument');
    await refused(streams.count({ prefix: 'x'.repeat(1025) }), 'invalid_argument');
    await refused(streams.find('a'), 'not_found');
    await refused(streams.stop('a'), 'not_found');
    await refused(streams.remove('a'), 'not_found');
    const { id } = await streams.append('a', [record('12')]);
    await refused(streams.append('a', [record('3')], { at: 1 }), 'conflict');
    await streams.append('a', [record('3')], { at: 2, id });
    await streams.stop('a');
    await refused(streams.append('a', [record('4')]), 'already_exists');
    await refused(streams.append('a', [record('4')], { id }), 'failed_precondition');
    expect((await streams.stop('a')).over).toMatchObject({ size: 3 });
    expect(await textOf(streams, 'a')).toBe('123');
  });

  it('notifies its readers when it is removed or the server stops', async () => {
    const { nodes } = await open(2);
    await nodes[0]!.append('a', [record('1')]);
    const readers = nodes.map((node) => textOf(node, 'a').catch(errorCode));
    await expect.poll(async () => (await nodes[1]!.status(await nodes[1]!.find('a'))).readers).toBe(1);
    nodes[0]!.leave();
    expect(await readers[0]).toBe('unavailable');
    await nodes[1]!.remove('a');
    expect(await readers[1]).toBe('not_found');
    expect((await nodes[1]!.append('a', [record('2')])).end).toBe(1);
  });

  it('coalesces many small pieces into few', async () => {
    const { streams, kv, plain, collector } = await open();
    const all = Array.from({ length: 50 * rounds }, (_, i) => `${i},`);
    for (const text of all) await streams.append('a', [record(text)]);
    const { id } = await streams.find('a');
    expect(await kv.count(prefixRange(streamKeys.pieces(id)))).toBeLessThan(22);
    await collector.collectAll();
    expect((await plain.usage()).bytes).toBe(all.join('').length);
    expect(await textOf(streams, 'a', { start: 0, end: all.join('').length })).toBe(all.join(''));
  });

  it('is finished by another node when its own is lost', async () => {
    let isFull = false;
    class FullStore extends MemoryStore {
      override write: MemoryStore['write'] = async (source, options) => {
        if (isFull) throw new Error('full');
        return super.write(source, options);
      };
    }
    const { streams, streamsOf } = await open(1, new FullStore());
    await streams.append('a', [record('1')]);
    isFull = true;
    await streams.stop('a');
    await streams.close();
    isFull = false;
    const other = await streamsOf('other', { standsInFor: (nodeId) => nodeId === 'n0' });
    opened.push(other);
    expect((await other.settled(await other.find('a'), never())).blob).toBeDefined();
  });

  itRandom('delivers exactly the published records to every reader, with any publisher', rounds, async (random) => {
    const { nodes, collector } = await open(3);
    const all: string[] = [];
    let size = 0;
    const readers: Promise<void>[] = [];
    const read = async (node: LiveStreams, from: number, firstIndex: number) => {
      let at = firstIndex;
      for await (const some of node.records(await node.find('a'), { start: from }, never())) {
        for (const one of some) if (shown(one) !== all[at++]) throw new Error(`${shown(one)} is not ${all[at - 1]}`);
        if (random.chance(0.1)) await new Promise(setImmediate);
      }
      expect(at).toBe(all.length);
    };
    for (let step = 0; step < 30; step++) {
      const node = random.pick(nodes);
      const count = random.chance(0.1) ? random.between(100, 3000) : random.between(1, 20);
      const records = Array.from({ length: count }, () => {
        const length = random.chance(0.02) ? random.between(1, 100_000) : random.between(1, 30);
        return record(`${random.below(10)}`.repeat(length), random.between(-9, 99), random.chance(0.1));
      });
      const [from, index] = [size, all.length];
      for (const one of records) {
        all.push(shown({ ...one, offset: size }));
        size += one.bytes.length;
      }
      if (random.chance(0.5)) await node.append('a', records);
      else await write(await node.publish('a'), ...records);
      if (random.chance(0.2)) readers.push(read(random.pick(nodes), from, index));
      if (random.chance(0.1)) await collector.collectAll();
    }
    readers.push(read(nodes[0]!, 0, 0));
    await random.pick(nodes).stop('a');
    await Promise.all(readers);
    await read(nodes[1]!, 0, 0);
  });
}
