// Live streams. Who publishes or follows one stays with it when a server is lost: both go on at another, without a gap or a repeat.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, toHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { uniqueName } from '../../base/random.js';
import {
  type GetStreamStatusResponse,
  StreamRecord_Type as RecordType,
  StreamService,
} from '../../gen/cairn/v1/stream_service_pb.js';
import { arrayArgument, stringArgument } from '../arguments.js';
import type { BytesInput } from '../content-argument.js';
import { called, streamed } from '../transport/called.js';
import { Reconnection, type ReconnectionDeps } from '../transport/reconnection.js';
import { Publication, type PublishedRecord, type PublishedRecords, toMessage } from './publication.js';

export interface FollowedRecord {
  /** Where its bytes begin in the stream. */
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly isMetadata: boolean;
  /** Whatever the publisher said; by default when the server got it, in milliseconds of Unix time. */
  readonly timestamp: number;
}

export interface StreamStatus {
  readonly key: string;
  /** Another one for each stream, also under the same key. */
  readonly id: string;
  readonly isLive: boolean;
  readonly contentType: string;
  /** Milliseconds of Unix time. */
  readonly startedAt: number;
  /** Undefined while it is live. */
  readonly stoppedAt: number | undefined;
  readonly size: number;
  /** Bits a second in the last seconds. */
  readonly bitRate: number;
  readonly readers: number;
  /** The node that got the latest records; empty when the blob has been made. */
  readonly nodeId: string;
  /** All of the stream as one blob; undefined until that has been made. */
  readonly blob: BlobHash | undefined;
}

interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface PublishOptions extends CallOptions {
  /** Of the whole stream, for those who read it over HTTP. Only where the stream begins. */
  readonly contentType?: string | undefined;
  /** Told how far the stream is durable. */
  readonly onStored?: ((end: number) => void) | undefined;
}

export interface AppendOptions extends CallOptions {
  /** Only if the stream ends there, and `conflict` otherwise: so a call without an answer can be made again. */
  readonly at?: number | undefined;
  /** As in `PublishOptions`. */
  readonly contentType?: string | undefined;
}

/** How far a stream is durable. */
export interface StreamEnd {
  /** As in `StreamStatus`. */
  readonly id: string;
  readonly size: number;
}

export interface FollowOptions extends CallOptions {
  /** An offset to begin at. By default the latest metadata comes first, and then what is published from now on. */
  readonly from?: number | undefined;
}

export interface StopStreamOptions extends CallOptions {
  /** Resolves when the stream is a blob, too. */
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
   * Appends records to a stream, which begins with this if there is none, and resolves when all are durable. The stream stays live
   * until `stop`. `conflict` when another publisher takes over, or the stream is stopped.
   */
  async publish(
    key: string,
    records: PublishedRecords,
    { contentType = '', onStored = () => {}, signal }: PublishOptions = {},
  ): Promise<StreamEnd> {
    const stream = { streamKey: stringArgument(key, 'key'), contentType, publisherId: uniqueName(this.#deps.random) };
    const publication = new Publication(records, stream);
    const reconnection = new Reconnection(this.#deps, signal);
    const publishing = () =>
      streamed((options) => this.#service.publish(publication.requests(), options), reconnection.signal);
    try {
      for (;;) {
        reconnection.begin();
        try {
          for await (const { streamId, endOffset } of publishing()) {
            const end = Number(endOffset);
            if (end > publication.end) reconnection.progress();
            publication.answered(streamId, end);
            onStored(end);
          }
          publication.ended();
          return { id: publication.id, size: publication.end };
        } catch (error) {
          await reconnection.failed(error);
        }
      }
    } finally {
      publication.close();
      reconnection.end();
    }
  }

  /**
   * Appends all of the records with one call, or none: for programs that have a few now and then, and for web pages, which cannot send
   * streams. Takes the place of whoever publishes the stream.
   */
  async append(
    key: string,
    records: readonly (PublishedRecord | BytesInput)[],
    { at, contentType = '', signal }: AppendOptions = {},
  ): Promise<StreamEnd> {
    const messages = arrayArgument(records, 'records', toMessage);
    const place = at === undefined ? {} : { atOffset: BigInt(at) };
    const request = { streamKey: stringArgument(key, 'key'), contentType, records: messages, ...place };
    const answer = await called(this.#service.appendRecords(request, signal && { signal }), signal);
    return { id: answer.streamId, size: Number(answer.endOffset) };
  }

  /** The records of a stream, and those to come, until it is over. Throws `not_found` if there is none. */
  async *follow(key: string, { from, signal }: FollowOptions = {}): AsyncGenerator<FollowedRecord> {
    const reconnection = new Reconnection(this.#deps, signal);
    try {
      yield* this.#follow(key, from, reconnection);
    } finally {
      reconnection.end();
    }
  }

  async *#follow(key: string, from: number | undefined, reconnection: Reconnection): AsyncGenerator<FollowedRecord> {
    const { signal } = reconnection;
    let streamId = '';
    let next = from;
    for (;;) {
      const request = { streamKey: key, streamId, ...(next !== undefined && { fromOffset: BigInt(next) }) };
      reconnection.begin();
      try {
        for await (const answer of streamed((options) => this.#service.subscribe(request, options), signal)) {
          if (answer.records.length > 0) reconnection.progress();
          for (const { offset, data, type, timestampMs = 0n } of answer.records) {
            const isMetadata = type === RecordType.METADATA;
            yield { offset: Number(offset), bytes: data, isMetadata, timestamp: Number(timestampMs) };
          }
          streamId ||= answer.streamId;
          next = Number(answer.nextOffset);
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

  /** By key. */
  async *list({ signal }: CallOptions = {}): AsyncGenerator<StreamStatus> {
    let pageToken = '';
    do {
      const request = { pageSize: limits.shortPageCountMax, pageToken };
      const { streams, nextPageToken } = await called(this.#service.listStreams(request, signal && { signal }), signal);
      yield* streams.map(decode);
      pageToken = nextPageToken;
    } while (pageToken !== '');
  }

  /** Ends a stream; nothing happens to one that is over. Throws `not_found` if there is none. */
  async stop(key: string, { waitForBlob = false, signal }: StopStreamOptions = {}): Promise<StreamStatus> {
    const request = { streamKey: key, waitForBlob };
    return decode((await called(this.#service.stopStream(request, signal && { signal }), signal)).status!);
  }

  /** Removes a stream, live or not, and its blob, unless something else needs that. Throws `not_found` if there is none. */
  async remove(key: string, { signal }: CallOptions = {}): Promise<void> {
    await called(this.#service.deleteStream({ streamKey: key }, signal && { signal }), signal);
  }
}

function decode(status: GetStreamStatusResponse): StreamStatus {
  const { streamKey, streamId, isLive, contentType, startMs, stopMs, stats, primaryNodeId, blake3 } = status;
  return {
    ...{ key: streamKey, id: streamId, isLive, contentType, nodeId: primaryNodeId },
    startedAt: Number(startMs),
    stoppedAt: stopMs === 0n ? undefined : Number(stopMs),
    size: Number(stats!.totalBytes),
    bitRate: Number(stats!.bitrate),
    readers: stats!.viewerCount,
    blob: blake3.length === 0 ? undefined : toHash(blake3),
  };
}
