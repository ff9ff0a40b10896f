// cairn.v1.StreamService: live streams.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../../base/clock.js';
import { CairnError, rethrowWithoutDigests } from '../../../base/errors.js';
import type {
  ListStreamsRequest,
  PublishRequest,
  StreamRecord as RecordMessage,
  StreamService,
  SubscribeRequest,
} from '../../../gen/cairn/v1/stream_service_pb.js';
import { StreamRecord_Type as Type } from '../../../gen/cairn/v1/stream_service_pb.js';
import type { LiveStreams } from '../../../names/stream/live-streams.js';
import type { PlacedRecord } from '../../../names/stream/stream-reader.js';
import type { StreamRecord } from '../../../names/stream/stream-record.js';
import type { StreamRow } from '../../../names/stream/stream-rows.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import { visibleHash } from '../../auth/visible-hash.js';
import { writerOf } from '../../auth/writers.js';
import { principalOf } from '../call/call-state.js';
import { shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import { untilAborted } from '../call/until-aborted.js';

export interface StreamServiceDeps {
  readonly streams: LiveStreams;
  readonly clock: Pick<Clock, 'now'>;
  /** Counts the readers of a stream on other nodes. */
  readonly readersElsewhere?: ((key: string) => Promise<number>) | undefined;
}

const listName = 'cairn.v1.StreamService/ListStreams';

export function streamService(deps: StreamServiceDeps): ServiceImpl<typeof StreamService> {
  const { streams, readersElsewhere = async () => 0 } = deps;
  const statusOf = async (stream: StreamRow) => {
    const [status, others] = await Promise.all([statusMessage(deps, stream), readersElsewhere(stream.key)]);
    return { ...status, stats: { ...status.stats, viewerCount: status.stats.viewerCount + others } };
  };
  return {
    publish: (requests, context) => publish(deps, requests, context),
    async appendRecords({ streamKey, records, atOffset, ...request }, context) {
      authorizeName(principalOf(context), 'write', streamKey);
      const at = atOffset === undefined ? undefined : Number(atOffset);
      const options = { ...openOptions(request, context), at, signal: context.signal };
      const tail = await streams.append(streamKey, fromMessages(deps, records), options);
      return { streamId: tail.id, endOffset: BigInt(tail.end) };
    },
    subscribe: (request, context) => subscribe(deps, request, context),
    async getStreamStatus({ streamKey }, context) {
      authorizeName(principalOf(context), 'read', streamKey);
      return statusOf(await streams.find(streamKey));
    },
    listStreams: (request, context) => listStreams(deps, request, namespacesOf(principalOf(context), 'read')),
    async stopStream({ streamKey, waitForBlob, streamId, publisherId }, { signal, values }) {
      const principal = principalOf({ values });
      authorizeName(principal, 'write', streamKey);
      const stopped = await streams.stop(streamKey, { id: streamId || undefined, publisher: publisherId || undefined });
      const stream = waitForBlob ? await streams.settled(stopped, signal).catch(rethrowWithoutDigests) : stopped;
      const blob = stream.blob && visibleHash(principal, streamKey, stream.blob, stream.soleWriter);
      return { status: await statusOf({ ...stream, blob }) };
    },
    async deleteStream({ streamKey, ifChangedMs }, context) {
      authorizeName(principalOf(context), 'delete', streamKey);
      await streams.remove(streamKey, ifChangedMs === undefined ? undefined : Number(ifChangedMs));
      return {};
    },
  };
}

async function* publish(deps: StreamServiceDeps, requests: AsyncIterable<PublishRequest>, context: HandlerContext) {
  const incoming = untilAborted(requests, context.signal);
  const first = await incoming.next();
  if (first.done) throw new CairnError('failed_precondition', 'the first message must name the stream');
  const { streamKey, publisherId } = first.value;
  authorizeName(principalOf(context), 'write', streamKey);
  const publisher = publisherId === '' ? undefined : publisherId;
  const writer = await deps.streams.publish(streamKey, { ...openOptions(first.value, context), publisher });
  const response = (end: number) => ({ streamId: writer.id, endOffset: BigInt(end) });
  async function* records() {
    yield fromMessages(deps, first.value!.records);
    for await (const request of incoming) yield fromMessages(deps, request.records);
  }
  const taking = writer.takeAll(records());
  try {
    yield response(writer.end);
    for await (const end of writer.ends()) yield response(end);
  } finally {
    writer.close();
    await incoming.return?.();
    await taking;
  }
}

async function* subscribe(
  { streams }: StreamServiceDeps,
  { streamKey, streamId, fromOffset }: SubscribeRequest,
  { signal, values }: HandlerContext,
) {
  authorizeName(principalOf({ values }), 'read', streamKey);
  const stream = await streams.find(streamKey);
  if (streamId !== '' && streamId !== stream.id) {
    throw new CairnError('not_found', `key ${JSON.stringify(streamKey)} now belongs to another stream`);
  }
  const ranges = fromOffset === undefined ? await streams.rangesFromNow(stream) : [{ start: Number(fromOffset) }];
  const { start } = ranges.at(-1)!;
  // Send the metadata records and the resume offset in one message, so that a disconnected client never has only the
  // offset.
  const latest: PlacedRecord[] = [];
  for (const range of ranges.slice(0, -1)) {
    for await (const records of streams.records(stream, range, signal)) latest.push(...records);
  }
  const size = fromOffset === undefined ? start : (await streams.status(stream)).size;
  yield { streamId: stream.id, nextOffset: BigInt(start), endOffset: BigInt(size), records: latest.map(toMessage) };
  for await (const records of streams.records(stream, { start }, signal)) {
    const { offset, bytes } = records.at(-1)!;
    yield { records: records.map(toMessage), nextOffset: BigInt(offset + bytes.length) };
  }
}

async function listStreams(
  deps: StreamServiceDeps,
  { pageSize, pageToken, prefix }: ListStreamsRequest,
  within: string[] | undefined,
) {
  const { streams } = deps;
  const limit = shortPageCount(pageSize);
  const after = pageToken === '' ? undefined : Buffer.from(decodePageToken(listName, pageToken)).toString();
  // Fetch one extra entry to detect whether another page follows.
  const [found, total] = await Promise.all([
    streams.list({ after, limit: limit + 1, within, prefix }),
    streams.count({ within, prefix }),
  ]);
  const page = found.slice(0, limit);
  return {
    streams: await Promise.all(page.map((stream) => statusMessage(deps, stream))),
    nextPageToken: found.length > limit ? encodePageToken(listName, Buffer.from(page.at(-1)!.key)) : '',
    totalCount: BigInt(total),
  };
}

async function statusMessage({ streams }: StreamServiceDeps, stream: StreamRow) {
  const { key, id, contentType, startedAt, over, blob } = stream;
  const { size, changedAt, nodeId = '', bitRate, readers } = await streams.status(stream);
  return {
    streamKey: key,
    streamId: id,
    contentType,
    isLive: over === undefined,
    primaryNodeId: nodeId,
    startMs: BigInt(startedAt),
    stopMs: BigInt(over?.at ?? 0),
    changedMs: BigInt(changedAt),
    stats: { bitrate: BigInt(bitRate), viewerCount: readers, totalBytes: BigInt(size) },
    ...(blob !== undefined && { blake3: blob }),
  };
}

function openOptions(
  { streamId, contentType }: Pick<PublishRequest, 'streamId' | 'contentType'>,
  context: HandlerContext,
) {
  return { id: streamId === '' ? undefined : streamId, contentType, writer: writerOf(principalOf(context)) };
}

function fromMessages({ clock }: StreamServiceDeps, records: readonly RecordMessage[]): StreamRecord[] {
  return records.map(({ type, timestampMs, data }) => ({
    isMetadata: type === Type.METADATA,
    timestamp: timestampMs === undefined ? clock.now() : Number(timestampMs),
    bytes: data,
  }));
}

function toMessage({ isMetadata, timestamp, bytes, offset }: PlacedRecord) {
  return {
    type: isMetadata ? Type.METADATA : Type.DATA,
    timestampMs: BigInt(timestamp),
    data: bytes,
    offset: BigInt(offset),
  };
}
