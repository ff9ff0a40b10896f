// Live streams over the wire, with the generated client and with ours.

import { Code, createClient } from '@connectrpc/connect';
import { createConnectTransport, createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatHash } from '../../../../src/base/digest.js';
import { connect } from '../../../../src/client/connect.js';
import type { FollowedRecord, StreamClient } from '../../../../src/client/services/stream-client.js';
import { EventKind, EventService, StreamEvent_Type } from '../../../../src/gen/cairn/v1/event_service_pb.js';
import { StreamRecord_Type as RecordType, StreamService } from '../../../../src/gen/cairn/v1/stream_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { startCuttingProxy } from '../../../support/network/cutting-proxy.js';
import { type Served, serve, WatchedStore } from '../../../support/servers/served.js';

let served: Served;
beforeAll(async () => {
  served = await serve(new WatchedStore());
});
afterAll(() => served.server.close());

const bytesOf = (text: string) => new Uint8Array(Buffer.from(text));
const textOf = ({ bytes }: FollowedRecord) => Buffer.from(bytes).toString();

describe('StreamService', () => {
  it('appends for clients that cannot stream, and reports stream events', async () => {
    const streams = createClient(StreamService, createConnectTransport({ baseUrl: served.url, httpVersion: '1.1' }));
    const events = createClient(EventService, createGrpcTransport({ baseUrl: served.url }));
    const begun = new AbortController();
    const watched = events.watchEvents({ kinds: [EventKind.STREAM] }, { signal: begun.signal })[Symbol.asyncIterator]();
    // The first response marks the start of the watch.
    expect((await watched.next()).value).toMatchObject({ afterEventId: expect.stringMatching(/^\d+$/) });
    const streamKey = 'rpc/a';
    const first = { streamKey, contentType: 'text/plain', records: [{ data: bytesOf('one'), timestampMs: 5n }] };
    expect((await streams.appendRecords(first)).streamId).not.toBe('');
    const started = { case: 'stream', value: { type: StreamEvent_Type.STARTED, streamKey } };
    expect((await watched.next()).value).toMatchObject({ event: { payload: started } });

    const more = { streamKey, atOffset: 3n, records: [{ data: bytesOf('two') }] };
    expect(await streams.appendRecords(more)).toMatchObject({ endOffset: 6n });
    await expect(streams.appendRecords(more)).rejects.toMatchObject({ code: Code.Aborted });
    const status = { isLive: true, streamKey, contentType: 'text/plain', stopMs: 0n, stats: { totalBytes: 6n } };
    expect(await streams.getStreamStatus({ streamKey })).toMatchObject(status);
    expect(await streams.listStreams({})).toMatchObject({ streams: [status], totalCount: 1n, nextPageToken: '' });
    const stopped = await streams.stopStream({ streamKey, waitForBlob: true });
    expect(stopped.status).toMatchObject({ isLive: false, stats: { totalBytes: 6n, bitrate: 0n } });
    expect(Buffer.from(stopped.status!.blake3).equals(digestBlob(bytesOf('onetwo')).hash)).toBe(true);
    expect((await watched.next()).value).toMatchObject({
      event: { payload: { value: { type: StreamEvent_Type.STOPPED } } },
    });
    begun.abort();
    await streams.deleteStream({ streamKey });
    await expect(streams.getStreamStatus({ streamKey })).rejects.toMatchObject({ code: Code.NotFound });
  });

  it('sends a new subscriber the latest metadata in the first response', async () => {
    const streams = createClient(StreamService, createGrpcTransport({ baseUrl: served.url }));
    const streamKey = 'rpc/now';
    const records = [{ type: RecordType.METADATA, data: bytesOf('head') }, { data: bytesOf('data') }];
    await streams.appendRecords({ streamKey, records });
    const ended = new AbortController();
    const responses = streams.subscribe({ streamKey }, { signal: ended.signal })[Symbol.asyncIterator]();
    // A client that disconnects after this response resumes at its offset, and misses nothing.
    expect((await responses.next()).value).toMatchObject({
      nextOffset: 8n,
      records: [{ type: RecordType.METADATA, offset: 0n, data: bytesOf('head') }],
    });
    ended.abort();
    await streams.deleteStream({ streamKey });
  });

  it('lists page by page', async () => {
    const streams = createClient(StreamService, createGrpcTransport({ baseUrl: served.url }));
    const keys = ['page/a', 'page/b', 'page/c'];
    for (const streamKey of keys) await streams.appendRecords({ streamKey });
    const first = await streams.listStreams({ pageSize: 2 });
    const second = await streams.listStreams({ pageSize: 2, pageToken: first.nextPageToken });
    expect([first, second].flatMap((page) => page.streams.map(({ streamKey }) => streamKey))).toEqual(keys);
    expect(second.nextPageToken).toBe('');
    const matching = { streams: [{ streamKey: 'page/b' }], totalCount: 1n, nextPageToken: '' };
    expect(await streams.listStreams({ pageSize: 1, prefix: 'page/b' })).toMatchObject(matching);
    for (const streamKey of keys) await streams.deleteStream({ streamKey });
  });
});

describe('the client', () => {
  const withClient = async (work: (streams: StreamClient) => Promise<void>) => {
    const client = connect(served.url);
    await work(await client.streams());
    client.close();
  };

  it('publishes while others follow', async () => {
    await withClient(async (streams) => {
      const sent: Uint8Array[] = [];
      let published = (_end: number) => {};
      async function* source() {
        yield { bytes: bytesOf('header'), isMetadata: true, timestamp: 1 };
        for (let i = 0; i < 50; i++) {
          sent.push(bytesOf(`${i},`.repeat(i * 100 + 1)));
          yield sent.at(-1)!;
          // Some records arrive while others are being stored, some alone.
          if (i % 5 === 0) await new Promise<void>((resolve) => (published = () => resolve()));
        }
      }
      const publishing = streams.publish('client/a', source(), { onStored: (end) => published(end) });
      await expect.poll(() => streams.status('client/a').catch(() => undefined)).toBeDefined();
      const read = async (from?: number) => {
        const texts: string[] = [];
        for await (const each of streams.follow('client/a', { from })) texts.push(textOf(each));
        return texts;
      };
      const [whole, late] = [read(0), read()];
      const { size } = await publishing;
      const stopped = await streams.stop('client/a', { waitForBlob: true });
      const all = ['header', ...sent.map((bytes) => Buffer.from(bytes).toString())];
      expect(await whole).toEqual(all);
      const [metadata, ...rest] = await late;
      expect(metadata).toBe('header');
      expect(all.join('').endsWith(rest.join(''))).toBe(true);
      expect([stopped.size, stopped.isLive]).toEqual([size, false]);
      expect(formatHash(stopped.blob!)).toBe(formatHash(digestBlob(Buffer.from(all.join(''))).hash));
    });
  });

  it('yields the stream to a publisher that took over during a disconnect', async () => {
    const proxy = await startCuttingProxy(served.url);
    const [client, other] = [connect(proxy.url), connect(served.url)];
    const theirs = await other.streams();
    async function* mine() {
      yield bytesOf('mine');
      await new Promise(() => {});
    }
    const lost = (await client.streams()).publish('client/c', mine());
    lost.catch(() => {});
    const size = async () => (await theirs.status('client/c').catch(() => undefined))?.size;
    await expect.poll(size).toBe(4);
    proxy.refuses = true;
    proxy.cutAll();
    let resume = () => {};
    const isTheirTurn = new Promise<void>((resolve) => (resume = resolve));
    async function* others() {
      await isTheirTurn;
      yield bytesOf('theirs');
    }
    // The new publisher has written nothing yet when the first one reconnects.
    let publishing: Promise<unknown> | undefined;
    await new Promise<void>((taken) => {
      publishing = theirs.publish('client/c', others(), { onStored: () => taken() });
    });
    proxy.refuses = false;
    await expect(lost).rejects.toMatchObject({ code: 'conflict' });
    resume();
    await publishing;
    expect(await size()).toBe(10);
    for (const each of [client, other]) each.close();
    await proxy.close();
  });

  it.each([
    { name: 'has taken over', isLive: true, replace: (streams: StreamClient, key: string) => streams.publish(key, []) },
    {
      name: 'has reused the key',
      isLive: true,
      replace: (streams: StreamClient, key: string) => streams.remove(key).then(() => streams.publish(key, ['1'])),
    },
    {
      name: 'has ended the stream',
      isLive: false,
      replace: (streams: StreamClient, key: string) => streams.publish(key, ['2'], { stopAtEnd: true }),
    },
  ])('fails to stop a stream when a successor $name', async ({ name, isLive, replace }) => {
    await withClient(async (streams) => {
      async function* source() {
        yield '1';
        await expect.poll(async () => (await streams.status(name)).size).toBe(1);
        await replace(streams, name);
      }
      await expect(streams.publish(name, source(), { stopAtEnd: true })).rejects.toMatchObject({ code: 'conflict' });
      expect((await streams.status(name)).isLive).toBe(isLive);
    });
  });

  it('ends the call when its caller has read enough', async () => {
    await withClient(async (streams) => {
      expect(await streams.append('client/d', [bytesOf('1'), bytesOf('2')])).toMatchObject({ size: 2 });
      await expect(streams.append('client/d', [bytesOf('3')], { at: 1 })).rejects.toMatchObject({ code: 'conflict' });
      for await (const _ of streams.follow('client/d', { from: 0 })) break;
      await expect.poll(async () => (await streams.status('client/d')).readers).toBe(0);
    });
  });

  it('fails when another publisher takes over, or a record is invalid', async () => {
    await withClient(async (streams) => {
      let resume = () => {};
      async function* source() {
        yield bytesOf('1');
        await new Promise<void>((resolve) => (resume = resolve));
        yield bytesOf('2');
      }
      const first = streams.publish('client/b', source());
      first.catch(() => {});
      await expect.poll(async () => (await streams.status('client/b').catch(() => undefined))?.size).toBe(1);
      async function* other() {
        yield bytesOf('3');
        yield new Uint8Array(0);
      }
      await expect(streams.publish('client/b', other())).rejects.toMatchObject({ code: 'invalid_argument' });
      resume();
      await expect(first).rejects.toMatchObject({ code: 'conflict' });
      expect((await streams.status('client/b')).size).toBe(2);
      await streams.remove('client/b');
    });
  });
});
