// The client for live streams. If a server fails, publishers and followers resume elsewhere without gaps or duplicates.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { uniqueName } from '../../base/random.js';
import {
  type GetStreamStatusResponse,
  StreamRecord_Type as RecordType,
  StreamService,
} from '../../gen/cairn/v1/stream_service_pb.js';
import { arrayArgument, countArgument, refuseOtherOptions, stringArgument } from '../arguments.js';
import type { BytesInput } from '../content-argument.js';
import { called, streamed } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { Reconnection, type ReconnectionDeps } from '../transport/reconnection.js';
import { Publication, type PublishedRecord, type PublishedRecords, toMessage } from './publication.js';
import { requireCurrentServer } from './require-current-server.js';

export interface FollowedRecord {
  /** The record's byte offset in the stream. */
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isMetadata: boolean;
  /** Set by the publisher. Defaults to the time when the server received the record, in Unix milliseconds. */
  readonly timestamp: number;
}

export interface StreamStatus {
  readonly key: string;
  /** Unique per stream, even if a key is reused. */
  readonly id: string;
  readonly isLive: boolean;
  readonly contentType: string;
  /** In Unix milliseconds. */
  readonly startedAt: number;
  /** Undefined while it is live. */
  readonly stoppedAt: number | undefined;
  /** When it was last opened for writing, written or stopped. */
  readonly changedAt: number;
  readonly size: number;
  /** The recent rate, in bits per second. */
  readonly bitRate: number;
  readonly readers: number;
  /** The node that received the latest records. Empty once the stream is stored as a blob. */
  readonly nodeId: string;
  /** The blob with the whole stream, or undefined until it has been created. */
  readonly blob: BlobHash | undefined;
}

export interface OutageOptions extends CallOptions {
  /** Once a server has responded, the call waits through outages of this length. By default it reconnects 20 times. */
  readonly outageMilliseconds?: number | undefined;
  /** Called once for each outage, with the error of the first reconnect that fails. */
  readonly onOutage?: ((error: CairnError) => void) | undefined;
}

export interface PublishOptions extends OutageOptions {
  /** The Content-Type for HTTP readers. Applies only when the call creates the stream. */
  readonly contentType?: string | undefined;
  /** Called with the offset up to which the stream is durable. */
  readonly onStored?: ((end: number) => void) | undefined;
  /** Stops the stream after the last record, and waits for its blob. Unlike `stop`, it never ends a successor's stream. */
  readonly stopAtEnd?: boolean | undefined;
}

export interface AppendOptions extends CallOptions {
  /** Appends only if the stream ends at this offset, and throws `conflict` otherwise. This makes retries safe. */
  readonly at?: number | undefined;
  /** As in `PublishOptions`. */
  readonly contentType?: string | undefined;
}

/** The durable end of a stream. */
export interface StreamEnd {
  /** As in `StreamStatus`. */
  readonly id: string;
  readonly size: number;
}

export interface PublishedEnd extends StreamEnd {
  /** As in `StreamStatus`. Set only with `stopAtEnd`. */
  readonly blob?: BlobHash | undefined;
}

export interface FollowOptions extends OutageOptions {
  /** The offset to start at. By default, yields the latest metadata record and then only new records. */
  readonly from?: number | undefined;
  /** Called if the position is beyond the stream's end, as after a restore. The bytes between the two are skipped. */
  readonly onBeyondEnd?: ((offset: number, size: number) => void) | undefined;
}

export interface ListStreamsOptions extends CallOptions {
  /** Only the keys that start with this text. */
  readonly prefix?: string | undefined;
}

export interface RemoveStreamOptions extends CallOptions {
  /** Deletes only if the stream has not changed since this status, and throws `conflict` otherwise. */
  readonly ifUnchanged?: Pick<StreamStatus, 'changedAt'> | undefined;
}

export interface StopStreamOptions extends CallOptions {
  /** Also waits until the stream has been stored as a blob. */
  readonly waitForBlob?: boolean | undefined;
}

export interface StreamClientDeps extends ReconnectionDeps {
  /** The caller closes the connection. */
  readonly transport: Transport;
}

export class StreamClient {
  readonly #service: Client<typeof StreamService>;
  readonly #deps: StreamClientDeps;

  constructor(deps: StreamClientDeps) {
    this.#deps = deps;
    this.#service = createClient(StreamService, deps.transport);
  }

  /**
   * Appends records to a stream, creating it if necessary, and resolves when all are durable. The stream stays live
   * until `stop`, unless `stopAtEnd` is set. Throws `conflict` if another publisher takes over or the stream is stopped.
   */
  async publish(
    key: string,
    records: PublishedRecords,
    {
      contentType = '',
      onStored = () => {},
      stopAtEnd,
      outageMilliseconds,
      onOutage,
      signal,
      ...others
    }: PublishOptions = {},
  ): Promise<PublishedEnd> {
    refuseOtherOptions(others);
    const stream = { streamKey: stringArgument(key, 'key'), contentType, publisherId: uniqueName(this.#deps.random) };
    const publication = new Publication(records, stream);
    const reconnection = new Reconnection(this.#deps, signal, outageMilliseconds, onOutage);
    const publishing = () =>
      streamed((options) => this.#service.publish(publication.requests(), options), reconnection.signal);
    try {
      await reconnection.retry(async () => {
        for await (const { streamId, endOffset } of publishing()) {
          const end = Number(endOffset);
          reconnection.responded(publication.hasBacklog);
          if (end > publication.end) reconnection.progress();
          publication.acknowledge(streamId, end);
          onStored(end);
        }
        publication.ended();
      });
      const { id, end: size } = publication;
      if (!stopAtEnd) return { id, size };
      const request = { streamKey: key, streamId: id, publisherId: stream.publisherId, waitForBlob: true };
      const { status } = await reconnection.retry(() =>
        this.#service.stopStream(request, { signal: reconnection.signal }),
      );
      const stopped = decode(status!);
      // A successor may have ended the stream already, and stopping an ended stream succeeds.
      if (stopped.id !== id || stopped.size !== size)
        throw new CairnError('conflict', `stream ${JSON.stringify(key)} was taken over by another publisher`);
      return { id, size, blob: stopped.blob };
    } finally {
      publication.close();
      reconnection.end();
    }
  }

  /**
   * Appends records atomically in one call. Suits occasional writers, and browsers, which cannot stream requests.
   * Displaces the stream's current publisher.
   */
  async append(
    key: string,
    records: readonly (PublishedRecord | BytesInput)[],
    { at, contentType = '', signal, ...others }: AppendOptions = {},
  ): Promise<StreamEnd> {
    refuseOtherOptions(others);
    const messages = arrayArgument(records, 'records', toMessage);
    const position = at === undefined ? {} : { atOffset: BigInt(at) };
    const request = { streamKey: stringArgument(key, 'key'), contentType, records: messages, ...position };
    const response = await called(this.#service.appendRecords(request, signal && { signal }), signal);
    return { id: response.streamId, size: Number(response.endOffset) };
  }

  /** Yields a stream's records as they arrive, until it is stopped. Throws `not_found` for an unknown key. */
  async *follow(key: string, options: FollowOptions = {}): AsyncGenerator<FollowedRecord> {
    const reconnection = new Reconnection(this.#deps, options.signal, options.outageMilliseconds, options.onOutage);
    try {
      yield* this.#follow(key, options, reconnection);
    } finally {
      reconnection.end();
    }
  }

  async *#follow(
    key: string,
    { from, onBeyondEnd }: FollowOptions,
    reconnection: Reconnection,
  ): AsyncGenerator<FollowedRecord> {
    const { signal } = reconnection;
    let streamId = '';
    let next = from;
    for (;;) {
      const request = { streamKey: key, streamId, ...(next !== undefined && { fromOffset: BigInt(next) }) };
      reconnection.begin();
      try {
        for await (const response of streamed((options) => this.#service.subscribe(request, options), signal)) {
          reconnection.responded();
          if (response.records.length > 0) reconnection.progress();
          const { nextOffset, endOffset = nextOffset } = response;
          if (nextOffset > endOffset) onBeyondEnd?.(Number(nextOffset), Number(endOffset));
          for (const { offset, data, type, timestampMs = 0n } of response.records) {
            const isMetadata = type === RecordType.METADATA;
            yield { offset: Number(offset), bytes: data, isMetadata, timestamp: Number(timestampMs) };
          }
          streamId ||= response.streamId;
          next = Number(nextOffset);
        }
        return;
      } catch (error) {
        await reconnection.failed(error);
      }
    }
  }

  /** Throws `not_found` if there is no such stream. */
  async status(key: string, { signal }: CallOptions = {}): Promise<StreamStatus> {
    return decode(await called(this.#service.getStreamStatus({ streamKey: key }, signal && { signal }), signal));
  }

  /** Lists the streams by key. */
  async *list({ prefix = '', signal }: ListStreamsOptions = {}): AsyncGenerator<StreamStatus> {
    let pageToken = '';
    do {
      const request = {
        pageSize: protocolLimits.shortPageCountMax,
        pageToken,
        prefix: stringArgument(prefix, 'prefix'),
      };
      // The caller may delete what it has listed.
      if (prefix !== '') await requireCurrentServer(this.#deps.transport, signal);
      const { streams, nextPageToken } = await called(this.#service.listStreams(request, signal && { signal }), signal);
      yield* streams.map(decode);
      pageToken = nextPageToken;
    } while (pageToken !== '');
  }

  /** Stops a stream. Idempotent. Throws `not_found` for an unknown key. */
  async stop(key: string, { waitForBlob = false, signal, ...others }: StopStreamOptions = {}): Promise<StreamStatus> {
    refuseOtherOptions(others);
    const request = { streamKey: key, waitForBlob };
    return decode((await called(this.#service.stopStream(request, signal && { signal }), signal)).status!);
  }

  /** Deletes a live or stopped stream, and its blob unless referenced. Throws `not_found` for an unknown key. */
  async remove(key: string, { ifUnchanged, signal, ...others }: RemoveStreamOptions = {}): Promise<void> {
    refuseOtherOptions(others);
    const condition = ifUnchanged && {
      ifChangedMs: BigInt(countArgument(ifUnchanged.changedAt, 'ifUnchanged.changedAt')),
    };
    if (condition) await requireCurrentServer(this.#deps.transport, signal);
    const request = { streamKey: key, ...condition };
    await called(this.#service.deleteStream(request, signal && { signal }), signal);
  }
}

function decode(status: GetStreamStatusResponse): StreamStatus {
  const { streamKey, streamId, isLive, contentType, startMs, stopMs, changedMs, stats, primaryNodeId, blake3 } = status;
  return {
    key: streamKey,
    id: streamId,
    isLive,
    contentType,
    nodeId: primaryNodeId,
    startedAt: Number(startMs),
    stoppedAt: stopMs === 0n ? undefined : Number(stopMs),
    changedAt: Number(changedMs),
    size: Number(stats!.totalBytes),
    bitRate: Number(stats!.bitrate),
    readers: stats!.viewerCount,
    blob: blake3.length === 0 ? undefined : toHash(blake3),
  };
}
