// The routes of streams. Each write appends one record, so that it takes effect whole or not at all.

import { StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { messages } from '../../support/access/named-operations.js';
import { type Connection, collect } from './connection.js';
import { bytesOf, type Content, contentOf, type Files } from './contents.js';
import type { Kind, ReadRoute, Write, WriteRoute } from './kind.js';

/** A stream that has ended has a second, empty file, so that a comparison of contents notices its end. */
const filesOf = (content: Buffer, hasEnded: boolean): Files => ({ content, ...(hasEnded && { end: Buffer.alloc(0) }) });

export const hasEnded = ({ files }: Content) => files.end !== undefined;

export function appended(before: Content | undefined, record: Buffer, ends: boolean): Content {
  const records = [...(before?.records ?? []), record];
  return { ...contentOf(filesOf(Buffer.concat(records), ends)), records };
}

const requestOf = ({ name, content }: Write) => ({
  streamKey: name,
  records: content.size > 0 ? [{ data: bytesOf(content) }] : [],
});

const overHttp = (method: 'POST' | 'PUT'): WriteRoute => ({
  // A server makes a record of each piece of a longer body.
  bytesMax: 4000,
  publishes: method === 'PUT' ? 'and ends' : 'and continues',
  send: (via, { name, content }) => via.send(`${method} /streams/${name}`, bytesOf(content)),
});

/** Reads what the stream has now, since a live one has no end. */
function reading(read: (via: Connection, key: string, size: number) => Promise<Buffer>): ReadRoute {
  return async (via, streamKey) => {
    const { isLive, stats } = await via.rpc(StreamService).getStreamStatus({ streamKey });
    const size = Number(stats!.totalBytes);
    return filesOf(size === 0 ? Buffer.alloc(0) : await read(via, streamKey, size), !isLive);
  };
}

export const stream: Kind = {
  name: 'stream',
  family: 'stream',
  newContent: (contents) => contents.plain(),
  writes: {
    'POST /streams/{key...}': overHttp('POST'),
    'PUT /streams/{key...}': overHttp('PUT'),
    AppendRecords: { send: (via, write) => via.rpc(StreamService).appendRecords(requestOf(write)) },
    Publish: {
      publishes: 'and continues',
      send: (via, write) => collect(via.rpc(StreamService).publish(messages(requestOf(write)))),
    },
  },
  reads: {
    GET: reading((via, key, size) => via.download(`/streams/${key}`, { range: `bytes=0-${size - 1}` })),
    follow: reading(async (via, key, size) => {
      let content = Buffer.alloc(0);
      for await (const { bytes } of (await via.client.streams()).follow(key, { from: 0 })) {
        content = Buffer.concat([content, bytes]);
        if (content.length >= size) break;
      }
      return content;
    }),
  },
  removals: { DeleteStream: (via, streamKey) => via.rpc(StreamService).deleteStream({ streamKey }) },
};
